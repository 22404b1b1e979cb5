"""The served resources follow the definitions, and say so only when something has changed."""

from minik8s.control.apiserver import resources
from minik8s.control.apiserver.extensions.conversion import NoConversion
from minik8s.control.apiserver.extensions.custom_kind import build_resources
from minik8s.control.apiserver.extensions.custom_object_decoding import ConversionCache
from minik8s.control.apiserver.resource_registry import ServedResources
from tests.control.apiserver.extensions.samples import definition, version


def test_a_definition_changes_the_generation_only_if_its_resources_change():
    served = ServedResources(resources.ALL)
    both = definition(version("v1beta1"), version("v1", storage=False))
    beta, stable = build_resources(both, NoConversion(), ConversionCache())
    served.set_custom_resources("gadgets.example.com", [beta, stable])
    generation = served.generation
    served.set_custom_resources("gadgets.example.com", [beta, stable])
    assert (served.generation, served.all[-2:]) == (generation, (stable, beta))
    served.set_custom_resources("gadgets.example.com", [stable])
    assert served.generation > generation
    assert (served.find("example.com", "v1beta1", "gadgets"), list(served.served_versions(stable))) == (None, [stable])
    assert not served.serves_group_version("example.com/v1beta1")


def test_a_definition_adds_nothing_to_a_builtin_group_version():
    served = ServedResources(resources.ALL)
    both = definition(version("v1"), version("v7", storage=False), group="networking.k8s.io")
    served.set_custom_resources("gadgets.networking.k8s.io", build_resources(both, NoConversion(), ConversionCache()))
    assert [resource.version for resource in served.all if resource.custom] == ["v7"]
