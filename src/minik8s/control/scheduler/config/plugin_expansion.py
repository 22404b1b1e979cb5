"""Determines the plugins of a profile at each extension point, with their order and weights. Pure.

As upstream: the default plugins are those of `multiPoint`. A profile can disable some, change their weights, and add
others. Settings for a single extension point take precedence over `multiPoint`.
"""

from collections.abc import Callable, Collection, Mapping, Sequence

from minik8s.control.scheduler.config.schema import Plugin, Plugins, PluginSet, Profile

DEFAULTS = (
    Plugin("SchedulingGates"),
    Plugin("PrioritySort"),
    Plugin("NodeUnschedulable"),
    Plugin("NodeName"),
    Plugin("TaintToleration", 3),
    Plugin("NodeAffinity", 2),
    Plugin("NodePorts"),
    Plugin("NodeResourcesFit", 1),
    Plugin("VolumeRestrictions"),
    Plugin("NodeVolumeLimits"),
    Plugin("VolumeBinding"),
    Plugin("VolumeZone"),
    Plugin("PodTopologySpread", 2),
    Plugin("InterPodAffinity", 2),
    Plugin("DynamicResources", 2),
    Plugin("DefaultPreemption"),
    Plugin("NodeResourcesBalancedAllocation", 1),
    Plugin("ImageLocality", 1),
    Plugin("DefaultBinder"),
    Plugin("NodeDeclaredFeatures"),
)

_FILTERS = frozenset(("preFilter", "filter"))
_SCORES = frozenset(("preScore", "score"))
POINTS: Mapping[str, Collection[str]] = {
    "SchedulingGates": {"preEnqueue"},
    "PrioritySort": {"queueSort"},
    "NodeUnschedulable": {"filter"},
    "NodeName": {"filter"},
    "TaintToleration": {"filter"} | _SCORES,
    "NodeAffinity": _FILTERS | _SCORES,
    "NodePorts": _FILTERS,
    "NodeResourcesFit": _FILTERS | _SCORES | {"placementScore"},
    "VolumeRestrictions": _FILTERS,
    "NodeVolumeLimits": _FILTERS,
    "VolumeBinding": _FILTERS | _SCORES | {"reserve", "preBind"},
    "VolumeZone": _FILTERS,
    "PodTopologySpread": _FILTERS | _SCORES,
    "InterPodAffinity": _FILTERS | _SCORES,
    "DynamicResources": _FILTERS | {"preEnqueue", "postFilter", "score", "reserve", "preBind"},
    "DefaultPreemption": {"preEnqueue", "postFilter"},
    "NodeResourcesBalancedAllocation": _SCORES,
    "ImageLocality": {"score"},
    "DefaultBinder": {"bind"},
    "NodeDeclaredFeatures": _FILTERS,
}
"""The extension points of Kubernetes' own plugins, by plugin name."""

_NAMES = tuple(name for name in Plugins.__struct_fields__ if name != "multiPoint")

Enabled = Mapping[str, Mapping[str, int]]
"""Extension point → plugin name → weight, in the order in which the plugins are called."""


def enabled_plugins(
    profile: Profile, points_of: Callable[[str], Collection[str] | None], path: str = "profiles[0]"
) -> Enabled:
    """Returns the plugins of a profile.

    `points_of` returns the extension points of a plugin; None if there is no such plugin. Raises ValueError with the
    field, in upstream's words.
    """
    everywhere = _merge_multi_point_plugins(profile.plugins.multiPoint)
    enabled_at = {}
    for point in _NAMES:
        own: PluginSet = getattr(profile.plugins, point)
        kind = f"{point[0].upper()}{point[1:]}Plugin"
        for at, plugin in enumerate(own.enabled):
            here = f"{path}.plugins.{point}.enabled[{at}]"
            points = points_of(plugin.name)
            if points is None:
                raise ValueError(f'{here}: {kind} "{plugin.name}" does not exist')
            if point not in points:
                raise ValueError(f'{here}: plugin "{plugin.name}" does not extend {kind} plugin')
            if plugin.name in [earlier.name for earlier in own.enabled[:at]]:
                raise ValueError(f'{here}: plugin "{plugin.name}" already registered as "{kind}"')
        enabled_at[point] = _plugins_at_point(point, own, everywhere, points_of, path)
    name = profile.schedulerName
    if (count := len(enabled_at["queueSort"])) != 1:
        why = f'only one queue sort plugin required for profile with scheduler name "{name}", but got {count}'
        raise ValueError(f"{path}.plugins.queueSort: {why}")
    if not enabled_at["bind"]:
        why = f'at least one bind plugin is needed for profile with scheduler name "{name}"'
        raise ValueError(f"{path}.plugins.bind: {why}")
    return enabled_at


def _merge_multi_point_plugins(custom: PluginSet) -> Sequence[tuple[Plugin, int | None]]:
    """Returns the plugins for all extension points; those named in the file come with their index there."""
    gone = {plugin.name for plugin in custom.disabled}
    places = {plugin.name: at for at, plugin in enumerate(custom.enabled)}
    merged: list[tuple[Plugin, int | None]] = []
    replaced = set()
    for default in DEFAULTS if "*" not in gone else ():
        if default.name in gone:
            continue
        at = places.get(default.name)
        if at is not None:
            replaced.add(at)
        merged.append((default if at is None else custom.enabled[at], at))
    return [*merged, *((plugin, at) for at, plugin in enumerate(custom.enabled) if at not in replaced)]


def _plugins_at_point(
    point: str,
    own: PluginSet,
    everywhere: Sequence[tuple[Plugin, int | None]],
    points_of: Callable[[str], Collection[str] | None],
    path: str,
) -> Mapping[str, int]:
    """Returns the plugins at one extension point.

    Plugins of `multiPoint` with a changed weight come first, then the others of `multiPoint`, then those enabled only
    here.
    """
    gone = {plugin.name for plugin in own.disabled}
    weights = {plugin.name: plugin.weight or 1 for plugin in own.enabled}
    general: dict[str, int] = {}
    overridden = set()
    for plugin, at in everywhere:
        here = f"{path}.plugins.multiPoint.enabled[{at}]"
        points = points_of(plugin.name)
        if points is None:
            raise ValueError(f'{here}: PreFilterPlugin "{plugin.name}" does not exist')
        if "*" in gone or point not in points or plugin.name in gone:
            continue
        if plugin.name in weights:
            overridden.add(plugin.name)
        elif plugin.name in general:
            raise ValueError(f'{here}: plugin "{plugin.name}" already registered as "{point}"')
        else:
            general[plugin.name] = plugin.weight or 1
    first = {name: weight for name, weight in weights.items() if name in overridden}
    return first | general | weights
