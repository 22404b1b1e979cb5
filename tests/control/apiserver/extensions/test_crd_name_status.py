"""Names are given once."""

from minik8s.control.apiserver.extensions import crd_name_status
from tests.control.apiserver.extensions.samples import definition


def accepted(name, **names):
    made = definition()
    made["metadata"]["name"] = f"{name}.example.com"
    made["spec"]["names"] = {"plural": name, "kind": name.title(), "listKind": f"{name.title()}List"} | names
    return crd_name_status.with_naming_status(made, [], "2026-11-20T00:00:00Z")


def test_crd_with_conflicting_names_is_not_accepted_until_the_conflict_is_gone():
    first = accepted("gadgets", shortNames=["gd"])
    assert [each["status"] for each in first["status"]["conditions"]] == ["True", "True"]
    second = accepted("widgets", shortNames=["gd", "wd"], kind="Gadgets")
    del second["status"]
    judged = crd_name_status.with_naming_status(second, [first], "2026-11-20T00:00:00Z")
    conditions = {each["type"]: each for each in judged["status"]["conditions"]}
    assert conditions["NamesAccepted"]["reason"] == "KindConflict"
    assert conditions["NamesAccepted"]["message"] == '"Gadgets" is already in use'
    assert conditions["Established"]["reason"] == "NotAccepted"
    assert judged["status"]["acceptedNames"] == {"plural": "widgets", "kind": "", "listKind": "WidgetsList"}
    assert crd_name_status.with_naming_status(judged, [first], "2027-01-01T00:00:00Z") == judged, "a judgement stands"
    later = crd_name_status.with_naming_status(judged, [], "2027-01-01T00:00:00Z")
    assert [each["status"] for each in later["status"]["conditions"]] == ["True", "True"]
