"""The fields of upstream's EncryptionConfiguration file. Pure.

As k8s.io/apiserver/pkg/apis/apiserver/v1/types_encryption.go.
"""

from typing import Any

import msgspec

from minik8s.api.encoding import config_files


class _StrictStruct(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A part of the file that rejects unknown fields."""


class Key(_StrictStruct, frozen=True):
    """A named encryption key. The name is part of the stored values."""

    name: str = ""
    secret: str = ""


class KeysConfiguration(_StrictStruct, frozen=True):
    """The keys of one encryption algorithm. The first one encrypts, and all can decrypt."""

    keys: tuple[Key, ...] = ()


class Identity(_StrictStruct, frozen=True):
    """The provider `identity`, which does not encrypt. It has no settings."""


class Provider(_StrictStruct, frozen=True):
    """One encryption provider: exactly one of the fields is set."""

    aesgcm: KeysConfiguration | None = None
    aescbc: KeysConfiguration | None = None
    secretbox: KeysConfiguration | None = None
    identity: Identity | None = None
    kms: dict[str, Any] | None = None

    def configured_names(self) -> list[str]:
        """The names of the providers that are set. A valid element has exactly one."""
        return [name for name in self.__struct_fields__ if getattr(self, name) is not None]


class ResourceConfiguration(_StrictStruct, frozen=True):
    """A list of resources, with their providers: the first one encrypts them, and all can decrypt them."""

    resources: tuple[str, ...] = ()
    providers: tuple[Provider, ...] = ()


class Configuration(config_files.VersionedConfig, frozen=True):
    """The content of an EncryptionConfiguration file: the resources to encrypt, with their providers."""

    resources: tuple[ResourceConfiguration, ...] = ()
