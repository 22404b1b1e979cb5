"""What an update of a Service keeps, gives up and may not change."""

from tests.control.apiserver.resources.kinds import BALANCED, GIVEN, KINDS, created, service, update_faults, updated


def test_service_update_keeps_an_omitted_cluster_ip_and_node_port():
    old = created("Service", GIVEN)
    spec = updated("Service", service(type="NodePort"), old)["spec"]
    assert (spec["clusterIP"], spec["clusterIPs"]) == ("10.0.0.1", ["10.0.0.1"])
    assert spec["ports"][0]["nodePort"] == 30001


def test_service_update_keeps_node_ports_by_port_name():
    old = created("Service", GIVEN)
    moved = updated("Service", service({"port": 8080}, type="NodePort"), old)["spec"]["ports"]
    assert [port["nodePort"] for port in moved] == [30001]
    named = updated("Service", service({"port": 80, "name": "web"}, type="NodePort"), old)["spec"]["ports"]
    assert "nodePort" not in named[0]
    # Who asks for the number for another port has it.
    both = [{"port": 81, "name": "a", "nodePort": 30001}, {"port": 80, "name": ""}]
    assert "nodePort" not in updated("Service", service(*both, type="NodePort"), old)["spec"]["ports"][1]


def test_load_balancer_ip_mode_defaults_to_vip():
    balanced = created("Service", service(type="LoadBalancer"))
    balanced["status"] = {"loadBalancer": {"ingress": [{"ip": "10.0.0.1"}, {"hostname": "a.b"}]}}
    KINDS["Service"].default_status(balanced, balanced)
    assert balanced["status"]["loadBalancer"]["ingress"] == [{"ip": "10.0.0.1", "ipMode": "VIP"}, {"hostname": "a.b"}]


def test_removed_node_ports_are_released():
    old = created("Service", GIVEN)
    spec = updated("Service", GIVEN | {"spec": GIVEN["spec"] | {"type": "ClusterIP"}}, old)["spec"]
    assert "nodePort" not in spec["ports"][0]
    assert spec["clusterIP"] == "10.0.0.1"
    assert "externalTrafficPolicy" not in spec


def test_change_to_external_name_releases_the_cluster_ip():
    old = created("Service", GIVEN)
    new = GIVEN | {"spec": GIVEN["spec"] | {"type": "ExternalName", "externalName": "a.b"}}
    made = updated("Service", new, old)
    assert "clusterIP" not in made["spec"]
    assert KINDS["Service"].claims(made) == []


def test_type_change_drops_the_fields_of_the_old_type():
    old = created("Service", service(type="LoadBalancer", loadBalancerClass="a.com/b", sessionAffinity="ClientIP"))
    new = {"spec": old["spec"] | {"type": "ClusterIP", "sessionAffinity": "None"}}
    gone = {"allocateLoadBalancerNodePorts", "externalTrafficPolicy", "loadBalancerClass", "sessionAffinityConfig"}
    assert old["spec"].keys() - updated("Service", GIVEN | new, old)["spec"].keys() == gone


def test_load_balancer_class_is_immutable():
    new, old = (service(type="LoadBalancer", loadBalancerClass=f"a.com/{name}") for name in "ba")
    assert update_faults("Service", new, old) == [
        'spec.loadBalancerClass: Invalid value: "a.com/b": may not change once set'
    ]


def test_cluster_ip_is_immutable():
    new = service(clusterIP="10.0.0.2", type="NodePort")
    assert update_faults("Service", new, GIVEN)[-1] == (
        'spec.clusterIPs[0]: Invalid value: ["10.0.0.2"]: may not change once set'
    )


def test_health_check_node_port_is_kept_until_external_traffic_policy_becomes_cluster():
    old = created("Service", BALANCED)
    spec = {key: value for key, value in old["spec"].items() if key != "healthCheckNodePort"}
    assert updated("Service", old | {"spec": spec}, old)["spec"]["healthCheckNodePort"] == 30002
    spread = updated("Service", old | {"spec": old["spec"] | {"externalTrafficPolicy": "Cluster"}}, old)
    assert "healthCheckNodePort" not in spread["spec"]
    other = old | {"spec": old["spec"] | {"healthCheckNodePort": 30003}}
    assert update_faults("Service", other, old) == ["spec.healthCheckNodePort: Forbidden: field is immutable"]


def test_change_from_load_balancer_clears_its_status():
    old = created("Service", service(type="LoadBalancer"))
    old["status"] = {"loadBalancer": {"ingress": [{"ip": "10.0.0.1", "ipMode": "VIP"}]}}
    assert updated("Service", service(type="LoadBalancer"), old)["status"] == old["status"]
    assert updated("Service", service(), old)["status"] == {"loadBalancer": {}}


def test_an_old_client_that_sends_only_one_cluster_ip_keeps_both():
    both = {"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1", "fd00::1"]}
    old = created("Service", service(**both))
    assert updated("Service", service(clusterIP="10.0.0.1"), old)["spec"]["clusterIPs"] == both["clusterIPs"]
    assert updated("Service", service(clusterIP="10.0.0.2"), old)["spec"]["clusterIPs"] == ["10.0.0.2"]
    name = service(type="ExternalName", externalName="a.b", clusterIP="10.0.0.1")
    assert "clusterIPs" not in updated("Service", name, old)["spec"]


def test_change_to_external_name_may_clear_only_the_singular_cluster_ip():
    old = created("Service", GIVEN)
    spec = GIVEN["spec"] | {"type": "ExternalName", "externalName": "a.b", "clusterIPs": old["spec"]["clusterIPs"]}
    del spec["clusterIP"]
    assert "clusterIPs" not in updated("Service", GIVEN | {"spec": spec}, old)["spec"]
