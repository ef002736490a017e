"""Tells a program that was written for Modal what replaces the names that this package lacks."""

from __future__ import annotations

import sys
from typing import NoReturn

_RUN_DIRECTLY = "call your functions directly, and give them volumes with @remora.mount(volumes={...})"
_OWN_MACHINES = "programs run on your own machines, in the environment that you have set up there"
_OWN_SERVER = "serve requests with a web framework, inside `with remora.mount({...}):`"
_SHARED_MOUNT = 'use a Volume in a shared mount, as in remora.mount({"/data": volume}, shared=True)'
_NO_PLATFORM = "Remora has no accounts or environments; a node's socket selects the cluster (REMORA_SOCKET)"
_OWN_SCHEDULER = "use your own scheduler, such as cron, Slurm or Ray"

_REPLACEMENTS = {
    "CloudBucketMount": (
        'mount the bucket\'s URL, as in remora.mount({"/data": "s3://BUCKET/PREFIX"}), which is read-only; '
        "write to a Volume, and copy it to the bucket with `remora export`"
    ),
    "NetworkFileSystem": _SHARED_MOUNT,
    "Dict": f"keep the values in files; {_SHARED_MOUNT}",
    "Queue": f"use the queue of your scheduler, or files; {_SHARED_MOUNT}",
    "Secret": "the node uses the AWS login and HF_TOKEN of the shell that runs `remora up`",
    "enter": "decorate the class with @remora.mount(volumes={...}), and load the model in __init__",
    "method": "decorate the class with @remora.mount(volumes={...}); its methods need no decorator",
    "parameter": "decorate the class with @remora.mount(volumes={...}), and pass arguments to __init__",
    "exit": "use atexit.register(); a decorated class commits when the process exits",
    "exception": "errors are subclasses of OSError, such as FileNotFoundError and remora.Unavailable",
    "types": "the package has its types itself, such as remora.FileEntry and remora.VolumeInfo",
    "FilePatternMatcher": "select the files yourself, or use `remora put --exclude PATTERN`",
    **dict.fromkeys(("App", "Stub", "Function", "Cls", "FunctionCall"), _RUN_DIRECTLY),
    **dict.fromkeys(("batched", "concurrent", "current_function_call_id", "current_input_id"), _RUN_DIRECTLY),
    **dict.fromkeys(("Image", "Sandbox", "SandboxSnapshot", "Probe", "gpu", "enable_output"), _OWN_MACHINES),
    **dict.fromkeys(("is_local", "interact", "experimental"), _OWN_MACHINES),
    **dict.fromkeys(("Proxy", "OutboundPolicy", "OutboundRoute", "Tunnel", "forward"), _OWN_MACHINES),
    **dict.fromkeys(("Cron", "Period", "Retries", "SchedulerPlacement"), _OWN_SCHEDULER),
    **dict.fromkeys(("Cluster", "clustered"), f"start the ranks with torchrun or Ray, and {_SHARED_MOUNT}"),
    **dict.fromkeys(("asgi_app", "wsgi_app", "web_server", "web_endpoint", "fastapi_endpoint"), _OWN_SERVER),
    **dict.fromkeys(("Server", "sessioned"), _OWN_SERVER),
    **dict.fromkeys(("Client", "Environment", "Workspace", "billing"), _NO_PLATFORM),
}


def refuse(name: str) -> NoReturn:
    """This is the package's __getattr__."""
    message = f"module 'remora' has no attribute {name!r}"
    if name not in _REPLACEMENTS:
        raise AttributeError(message)
    message += f". In place of modal.{name}: {_REPLACEMENTS[name]} (see docs/guides/modal.md)"

    # `from remora import App` would replace an AttributeError with a message of its own.
    is_import = sys._getframe(1).f_code.co_name == "_handle_fromlist"
    raise ImportError(message) if is_import else AttributeError(message)


class _Missing:
    """An attribute that raises AttributeError, from the class and from its instances."""

    def __init__(self, replacement: str) -> None:
        self._replacement = replacement

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type) -> NoReturn:
        message = f"remora.Volume has no attribute {self._name!r}"
        raise AttributeError(f"{message}. In its place: {self._replacement} (see docs/guides/modal.md)")


class MissingInVolume:
    """The attributes of Modal's Volume that ours lacks. A __getattr__ would not see `Volume.from_id`."""

    from_id = _Missing("use Volume.from_name(name)")
    object_id = _Missing("use volume.name")
    read_only = _Missing("use volume.with_mount_options(read_only=True), which affects only mounts")
    get_dashboard_url = _Missing("run `remora dashboard VOLUME`")
