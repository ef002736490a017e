"""Servers of Google Cloud and Azure with the interface of buckets.Server, so that the tests of bucket volumes run on them.

With REMORA_CLOUD=google or azure, buckets.server() is one of these, and buckets.ROOT is its bucket's URL."""
import io
import os
import types
import xml.etree.ElementTree

import azure_cloud
import google_cloud
import google_writes


class Objects:
    """The few calls of AWS's client with which tests examine and damage a bucket."""
    exceptions = types.SimpleNamespace(NoSuchKey=KeyError)

    def __init__(self, server):
        self.server = server

    def put_object(self, Bucket, Key, Body=b""):
        self.server.put({Key: Body})

    def delete_object(self, Bucket, Key):
        self.server.put({Key: None})

    def get_object(self, Bucket, Key):
        return {"Body": io.BytesIO(self.server.read(Key))}

    def list_objects_v2(self, Bucket, Prefix=""):
        return {"Contents": [{"Key": key, "Size": size} for key, size in self.server.sizes(Prefix).items()]}

    def get_paginator(self, _):
        return types.SimpleNamespace(paginate=lambda **arguments: [self.list_objects_v2(**arguments)])


class Cloud:
    @property
    def s3(self):
        return Objects(self)

    def environment(self, endpoint=None, **variables):
        return {**os.environ, **self.variables(endpoint), **variables}


class Google(Cloud, google_writes.WritableStorage):
    root = "gs://bucket"

    def cache_environment(self, endpoint=None):
        """Google has no URLs for downloads, so a cache may read. It still has no permission to write."""
        return {**self.variables(endpoint), **self.reader_variables()}

    def is_from_cache(self, target, headers):
        return "upload_id=" in target or self.tokens.identity_of(types.SimpleNamespace(headers=headers)) == google_cloud.ROBOT

    def reader_variables(self):
        return {"GOOGLE_APPLICATION_CREDENTIALS": self.viewer}

    def read(self, key):
        return self.live[key].data

    def sizes(self, prefix):
        return {key: len(version.data) for key, version in sorted(dict(self.live).items()) if key.startswith(prefix)}


class Azure(Cloud, azure_cloud.Azurite):
    root = f"az://{azure_cloud.ACCOUNT}/{azure_cloud.CONTAINER}"

    def cache_environment(self, endpoint=None):
        return self.variables(endpoint, credentials=False)

    @staticmethod
    def is_from_cache(target, headers):
        return "sig=" in target

    def reader_variables(self):
        return self.signature_variables("rl")

    def signature_variables(self, permissions):
        return {**self.variables(credentials=False), "AZURE_STORAGE_SAS_TOKEN": azure_cloud.sas(permissions)}

    def read(self, key):
        body = self.send("GET", key, may_miss=True)
        if body is None:
            raise KeyError(key)
        return body

    def sizes(self, prefix):
        query = {"restype": "container", "comp": "list", **({"prefix": prefix} if prefix else {})}
        page = xml.etree.ElementTree.fromstring(self.send("GET", "", query))
        assert not page.findtext("NextMarker"), "no test has over 5,000 blobs"
        return {blob.findtext("Name"): int(blob.findtext("Properties/Content-Length")) for blob in page.iter("Blob")}


SERVERS = {"google": Google, "azure": Azure}
