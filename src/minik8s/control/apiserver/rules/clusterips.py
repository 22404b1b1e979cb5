"""The cluster IPs and IP families of a Service: defaults, validation, and changes.

`clusterIP` and `clusterIPs` must agree, and so must `ipFamilies` and `ipFamilyPolicy`. As upstream, missing fields are
derived from the others, and contradictions are rejected. Called by `servicespec` and by `admission/service_allocation`,
which knows the IP families of the cluster.
"""

from collections.abc import Iterator, Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.rules.ip_addresses import address_errors

HEADLESS = "None"
FAMILIES = ("IPv4", "IPv6")
POLICIES = ("PreferDualStack", "RequireDualStack", "SingleStack")

_IPS_PATH = "spec.clusterIPs"
_FAMILIES_PATH = "spec.ipFamilies"
_POLICY_PATH = "spec.ipFamilyPolicy"
_NOUNS = {"clusterIPs": ("cluster IP", "cluster IPs"), "ipFamilies": ("IP family", "IP families")}
_IMMUTABLE = "may not change once set"


def ip_family(address: str) -> str:
    """Returns the IP family of a valid address."""
    return "IPv6" if ":" in address else "IPv4"


def is_headless(service: Document) -> bool:
    """Whether the Service is headless: it has DNS names, but no cluster IP."""
    return bool(service.get("spec", {}).get("clusterIPs") == [HEADLESS])


def cluster_ips(service: Document) -> list[str]:
    """Returns the cluster IPs of a Service. Old clients set only `clusterIP`."""
    spec = service.get("spec", {})
    if spec.get("type") == "ExternalName" or spec.get("clusterIP") == HEADLESS:
        return []
    return [address for address in spec.get("clusterIPs") or [spec.get("clusterIP")] if address]


def endpoints_in_primary_ip_family(endpoints: list[tuple[str, int]], service: Document) -> list[tuple[str, int]]:
    """Returns the (address, port) endpoints in the Service's primary IP family, or all if none is in that family.

    As upstream, the API server connects to a dual-stack Service in that family.
    """
    primary = next(iter(service.get("spec", {}).get("ipFamilies", ())), FAMILIES[0])
    return [(address, port) for address, port in endpoints if ip_family(address) == primary] or endpoints


def default_ip_families(service: Document, old: Document | None, configured: Sequence[str]) -> list[Cause]:
    """Fills in ipFamilyPolicy and ipFamilies. Returns errors in the given values.

    `configured` are the IP families of the cluster's Services, with the default one first.
    """
    spec = service["spec"]
    old_spec = old.get("spec", {}) if old else {}
    if spec["type"] == "ExternalName" or (old and _keeps_preference(spec, old_spec)):
        return []
    # The endpoints of such a Service are written by hand, so the families of the cluster do not limit it.
    is_manual = spec.get("clusterIP") == HEADLESS and not spec.get("selector")
    usable = FAMILIES if is_manual else configured
    default_policy = old_spec.get("ipFamilyPolicy") or ("RequireDualStack" if is_manual else "SingleStack")
    policy = spec.get("ipFamilyPolicy") or default_policy
    if causes := validate_cluster_ips(service):
        return causes

    spec["ipFamilyPolicy"] = policy
    count_max = 1 if policy == "SingleStack" else 2
    _truncate_unchanged_lists(spec, old_spec, count_max)
    causes = errors_to_invalid_causes(_POLICY_PATH, policy, _list_length_errors(spec, old_spec, count_max))

    # Cluster IPs beyond the requested families imply further families.
    requested = spec.get("ipFamilies", [])
    implied = [ip_family(address) for address in cluster_ips(service)[len(requested) :]]
    for index, family in enumerate(implied, len(requested)):
        if family not in usable:
            why = f"{family} is not configured on this cluster"
            causes.append(invalid(f"{_IPS_PATH}[{index}]", spec["clusterIPs"], why))
    by_preference = dict.fromkeys([*requested, *implied, *configured, *usable])
    spec["ipFamilies"] = list(by_preference)[:count_max]
    return causes or list(_validate_usable(policy, requested, usable))


def _truncate_unchanged_lists(spec: Document, old_spec: Document, count_max: int) -> None:
    """Drops the second cluster IP and IP family in an update to SingleStack, if it leaves their lists unchanged."""
    for field in ("clusterIPs", "ipFamilies"):
        if field in spec and spec[field] == old_spec.get(field):
            spec[field] = spec[field][:count_max]


def _keeps_preference(spec: Document, old_spec: Document) -> bool:
    """Whether an update repeats PreferDualStack. It gets no further family, even if the cluster has gained one."""
    old_policy = old_spec.get("ipFamilyPolicy") or "PreferDualStack"
    if spec.get("ipFamilyPolicy") != "PreferDualStack" or old_policy != "PreferDualStack":
        return False
    return all(spec.get(field) == old_spec.get(field) for field in ("type", "clusterIPs", "ipFamilies"))


def _list_length_errors(spec: Document, old_spec: Document, count_max: int) -> Iterator[str]:
    for field, (singular, plural) in _NOUNS.items():
        count = len(spec.get(field, ()))
        if count > count_max:
            yield f"must be 'RequireDualStack' or 'PreferDualStack' when multiple {plural} are specified"
        elif 0 < count < min(count_max, len(old_spec.get(field, ()))):
            yield f"must be 'SingleStack' to release the secondary {singular}"


def _validate_usable(policy: str, families: list[str], usable: Sequence[str]) -> Iterator[Cause]:
    if policy == "RequireDualStack" and len(usable) == 1:
        yield invalid(_POLICY_PATH, policy, "this cluster is not configured for dual-stack services")
    for index, family in enumerate(families):
        if family not in usable:
            yield invalid(f"{_FAMILIES_PATH}[{index}]", family, "not configured on this cluster")


def addresses_to_allocate(service: Document, before: Document) -> range:
    """Returns the indexes of the cluster IPs that a write allocates. `before` is the spec that it replaces.

    Cluster IPs that the Service had stay, whatever the ranges of the cluster are.
    """
    spec = service["spec"]
    if spec["type"] == "ExternalName" or is_headless(service):
        return range(0)
    family_count = len(spec.get("ipFamilies", ()))
    if before.get("clusterIPs") == [HEADLESS]:
        return range(0)
    # A new Service has no type before, and had no cluster IPs, like one of the type ExternalName.
    if before.get("type", "ExternalName") == "ExternalName":
        return range(family_count)
    gains_second_family = len(before.get("ipFamilies", ())) == 1 and family_count == 2
    return range(1, 2) if gains_second_family else range(0)


def validate_cluster_ips(service: Document) -> list[Cause]:
    """Returns errors for cluster IPs, IP families and policy that are invalid or contradict each other."""
    spec = service["spec"]
    if spec["type"] == "ExternalName":
        return []
    address = spec.get("clusterIP")
    addresses = spec.get("clusterIPs", [])
    families = spec.get("ipFamilies", [])
    causes = []
    if address and not addresses:
        causes.append(required(_IPS_PATH))
    elif address and addresses[0] != address:
        causes.append(invalid(_IPS_PATH, addresses, "first value must match `clusterIP`"))
    elif addresses and not address:
        causes.append(invalid(_IPS_PATH, addresses, "must be empty when `clusterIP` is not specified"))
    earlier_families = set()
    for index, family in enumerate(families):
        causes += validate_one_of(f"{_FAMILIES_PATH}[{index}]", family, FAMILIES)
        if family in earlier_families:
            causes.append(duplicate(f"{_FAMILIES_PATH}[{index}]", family))
        earlier_families.add(family)
    if policy := spec.get("ipFamilyPolicy"):
        causes += validate_one_of(_POLICY_PATH, policy, POLICIES)
    return causes + _validate_addresses(addresses, families)


def _validate_addresses(addresses: list[str], families: list[str]) -> list[Cause]:
    syntax_causes = []
    if addresses[:1] == [HEADLESS] and len(addresses) > 1:
        syntax_causes.append(invalid(_IPS_PATH, addresses, "'None' must be the first and only value"))
    for index, address in enumerate(addresses):
        is_headless_marker = index == 0 and address == HEADLESS
        if not is_headless_marker:
            syntax_causes += errors_to_invalid_causes(f"{_IPS_PATH}[{index}]", address, address_errors(address))
    causes = [invalid(_IPS_PATH, addresses, "may only hold up to 2 values")] if len(addresses) > 2 else []
    if syntax_causes or addresses == [HEADLESS]:
        return syntax_causes + causes
    if len(addresses) > 1 and len({ip_family(address) for address in addresses}) < 2:
        causes.append(invalid(_IPS_PATH, addresses, "may specify no more than one IP for each IP family"))
    for index, (address, family) in enumerate(zip(addresses, families, strict=False)):
        if family in FAMILIES and ip_family(address) != family:
            why = f"expected an {family} value as indicated by `ipFamilies[{index}]`"
            causes.append(invalid(f"{_IPS_PATH}[{index}]", address, why))
    return causes


def validate_cluster_ips_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for changes of cluster IPs and IP families. Only the second ones can be added or removed."""
    spec = new["spec"]
    old_spec = old.get("spec", {})
    if "ExternalName" in (spec["type"], old_spec.get("type")) or (is_headless(new) and is_headless(old)):
        return []
    causes = _validate_list_update("clusterIPs", spec, old_spec)
    if is_headless(new) == is_headless(old):
        causes += _validate_list_update("ipFamilies", spec, old_spec)
    return causes


def _validate_list_update(field: str, spec: Document, old_spec: Document) -> list[Cause]:
    """Returns errors for a change of `clusterIPs` or of `ipFamilies`."""
    path = f"spec.{field}"
    noun = "clusterIP" if field == "clusterIPs" else "ipFamily"
    values = spec.get(field, [])
    old_values = old_spec.get(field, [])
    causes = []
    if len(values) == len(old_values):
        for index, value in enumerate(values):
            if value != old_values[index]:
                # As upstream, the message about an IP family always names the first one.
                reported_index = index if field == "clusterIPs" else 0
                causes.append(invalid(f"{path}[{reported_index}]", values, _IMMUTABLE))
        return causes

    if not values:
        return [invalid(f"{path}[0]", None, f"primary {noun} can not be unset")]
    if old_values and values[0] != old_values[0]:
        # As upstream, the value is that of the cluster IPs, also for IP families.
        causes.append(invalid(f"{path}[0]", spec.get("clusterIPs"), _IMMUTABLE))
    if len(values) < len(old_values) and spec.get("ipFamilyPolicy") != "SingleStack":
        why = f"must be set to 'SingleStack' when releasing the secondary {noun}"
        causes.append(invalid(_POLICY_PATH, spec.get("ipFamilyPolicy"), why))
    return causes
