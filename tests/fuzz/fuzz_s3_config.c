/* AWS's config and credentials files, the URLs that users put into them and on the command line, and no_proxy. */
#include "platform/http/format.h"
#include "platform/http/proxy.h"
#include "platform/http/url.h"
#include "platform/s3/address.h"
#include "platform/s3/ini.h"

#include <assert.h>

/* Whatever is accepted as an endpoint and a bucket yields a valid URL, from which the key can be read back. */
static void build_urls(const char *endpoint, const char *text)
{
    struct s3_settings settings = {.region = "us-east-1", .style = S3_STYLE_VIRTUAL};
    struct replica_buffer out = {0};
    struct s3_bucket bucket = {.name = "bucket"};
    struct s3_error error;
    struct http_url url;
    const char *key = text;
    int rv;
    (void)s3_settings_copy_endpoint(endpoint, "endpoint", settings.endpoint, &error);
    (void)s3_address_parse(text, &bucket, &key, &error);
    s3_address_url(&settings, &bucket, key, &out);
    rv = http_url_parse(http_format_text(&out), &url);
    assert(rv == 0);
    (void)http_proxy_is_bypassed(text, &url);
    replica_buffer_clear(&out);
    http_format(&out, "/");
    http_url_encode_path(&out, key);
    rv = http_url_decode((char *)out.data);
    assert(rv == 0 && strcmp((char *)out.data + 1, key) == 0);
    replica_buffer_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_buffer text = {0};
    struct s3_ini_problem problem = {0};
    struct s3_ini ini = {0};
    int rv;
    http_format_bytes(&text, data, n);
    rv = s3_ini_parse((char *)text.data, n, &ini, &problem);
    assert((rv == 0) == (problem.reason == NULL));
    for (size_t i = 0; i < ini.entries_n; i++) {
        const struct s3_ini_entry *entry = &ini.entries[i];
        assert(s3_ini_find(&ini, entry->type, entry->section, entry->parent, entry->key) != NULL);
        assert(strpbrk(entry->value, "\r\n") == NULL);
        build_urls(ini.entries[i > 0 ? i - 1 : 0].value, entry->value);
    }
    s3_ini_close(&ini);
    replica_buffer_close(&text);
    return 0;
}
