"""The package exports the classes with which programs call the API."""

import pytest

import minik8s.client


@pytest.mark.parametrize("name", minik8s.client.__all__)
def test_class_is_imported_from_the_package(name: str) -> None:
    assert getattr(minik8s.client, name).__name__ == name
