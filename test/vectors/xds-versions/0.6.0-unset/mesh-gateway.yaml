# A mesh gateway with a local service, a server and a remote datacenter.
# Recorded from release 0.6.0 without a generation of defaults. Never edit this file or record it again.

resources:
  Cluster dc2.internal.11111111-2222-3333-4444-555555555555.consul: {version: 8c80a1d557ab69aa5ceaf10dba738e376c9a2865e9585643db03a502687a2003}
  Cluster server.dc2.consul: {version: d93f1e2d568f2ed637ffea66f46f4ad63126dd9934a1a0b3f23d808a521fd5b4}
  Cluster server.dc1.consul: {version: cce68c1fe09051bddd32364eaf995839238bf5315bb84116feb4a43e7ba8f4d5}
  Cluster a1.server.dc1.consul: {version: cdfecefa8042df50afaf150a85376aa21db00c15af9c3af90f04d7253076a173}
  Cluster shop_api.default.dc1.internal.11111111-2222-3333-4444-555555555555.consul: {version: 00237484e23260e1f0e2425a1cb7ae98366fed92bccf8dca92cd202d6a524ad3}
  Cluster i--*.shop_api.default.dc1.internal.11111111-2222-3333-4444-555555555555.consul: {version: 69b5a5ad075d5a51f778c692330f954db580001b44ae3c5f0140df61f8923f98}
  Cluster api-0.pod.shop_api.default.dc1.internal.11111111-2222-3333-4444-555555555555.consul: {version: 099107f47c5a1eb0e790a96b92372481f84b9a62e516778aef744b091125aa80}
  ClusterLoadAssignment dc2.internal.11111111-2222-3333-4444-555555555555.consul: {version: 633435fed37c8789ad19bb5862a3f4d9fb1bcd56ba381ba7f3158f021adf5775}
  ClusterLoadAssignment server.dc2.consul: {version: 8bf1af945970905712ff54d1e473319c5e47d847f391a16b0949e0089f6bc216}
  ClusterLoadAssignment server.dc1.consul: {version: 88b2fc2edc43197095c2d98fc60970a9976f3d9cf807850f50b3b0bf90c7b11e}
  ClusterLoadAssignment a1.server.dc1.consul: {version: 6bc1b8fa8c20f4addb320836c5d5c330e8fcd2acc623f7fd8d6cf9171d1326ce}
  ClusterLoadAssignment shop_api.default.dc1.internal.11111111-2222-3333-4444-555555555555.consul: {version: bdd199c23a106753984dff9bbed3df41cd03c523644b714611c6f86f48e18e5e}
  ClusterLoadAssignment i--*.shop_api.default.dc1.internal.11111111-2222-3333-4444-555555555555.consul: {version: 54bee0a65ae1cfd16f4f9c1a05dd2827a40ce8250f844d17de7e2ca4ec858477}
  ClusterLoadAssignment api-0.pod.shop_api.default.dc1.internal.11111111-2222-3333-4444-555555555555.consul: {version: 81bfa9730f079088eece205b2b3a3d886b7fd4bd2aef1d6caeb438ab2a160a89}
  Listener default:10.1.9.1:8443: {version: bdcc46f4010301c1c415987a06f8432b55b1643ad9de462cd657dba33f71d526~plain.b3a579f4c506d58e79a5ec4f.7Zbfb9MwEMf_lerE1mQkZvmBRPMypIk3HpDgrQ2W51was8QOtru1VPnfkZO2dIOp68YDCPIWK7673Pd7H3sNpcC6MJBBkqZRFGMxKaJJGl-VjBf4JkpSCMBgjdxiAdl0DZI1CBmckYLHREiLWrKaRJsnjOM4DpMkScI0TdPw9d5DuJJmUUMApagtasorJiRtmOUVZGswqG9QU5fAQDZ9Toq82yZxkXZFo7xRKzJkN0SivVX6mlje0lar5QoCsKsWC8qVLMXc1fTWLUDWr5O5UvMaWSsM4ap5NUTDpUVphJLm4cDkJiGfePthk8RYZmmrsRRLyKBBU9E5s3jLVlRjoyySAku2qK3rMQTQsKUrSSK3lFmLTWsNZGkAvF4YixoyeIYYoqiRWtGgWljI4NxA1-VdsKf0IEwv-NES_rz3n9PmV-07ounRM5q-23tU040UdGut3zwSe6HdUHyU4nLj4W7Pcn_-nNaKs5puld1Na_S4aYUADhnAU7ZC7e9g-QiOGbR0Q1ZHGPzdOLsf3wl4OZAyACWpxNstpoSSPXfV1RcHrWtcQQaDqjvakh8WK5VumKXGaiF77FpcWrpdVQvN0a0KWQuJu8_g5PLde28DRqEk0fh1gcZisRGmP0rc9FgmpPHGYTj2R6eno4Nb-iMJjTf-7HkX2ZSF387DSZi_nJK8VdpOSe5fiDD0vel5OGFhma-juPO9KQlzcua_GPuji5FGdzRoxu3BEoPRUxMFIz2ezaKz2SwZ-6Ps4J_5J9D1g3ZHmIpJg0RIY5nkzjYl41bp1R3dKmYqdlXv2h_Af9WeaI9BtZieH6FZ_hfycXuNeTQUncdoq2rBVz0-7tAsW8PAkXt27br8IZzmAWh0w9_fXfMAFpJXyK-H1-47, fields: 198ea50467fa, chains: ["*.dc2.internal.11111111-2222-3333-4444-555555555555.consul 39f7a6063cf0", "*.server.dc2.consul b2b007742390", "*.server.dc1.consul bae50aa2ae1c", (other) 6492598e4a66]}
scenario:
  name: mesh-gateway
  steps:
  - - {type: register, body: {Node: n1-virtual, Address: 10.0.0.1, NodeMeta: {external-source: kubernetes, synthetic-node: "true"}, Service: {ID: api-0-api, Service: shop_api, Port: 8080, TaggedAddresses: {}, Address: 10.1.0.2, Tags: [], Meta: {pod-name: api-0, k8s-namespace: shop, k8s-service-name: api, managed-by: consul-k8s-endpoints-controller, external-source: kubernetes, synthetic-node: "true", pod-uid: api, k8s-hostname: api-0, k8s-namespaced-pod: "true"}}, Check: {Node: n1-virtual, CheckID: shop/api-0-api, Name: Kubernetes Readiness Check, Type: kubernetes-readiness, Status: passing, Output: Kubernetes health checks passing, ServiceID: api-0-api}}}
    - {type: register, body: {Node: n1-virtual, Address: 10.0.0.1, NodeMeta: {external-source: kubernetes, synthetic-node: "true"}, Service: {Kind: connect-proxy, ID: api-0-api-sidecar-proxy, Service: shop_api-sidecar-proxy, Port: 20000, TaggedAddresses: {}, Proxy: {DestinationServiceName: shop_api, DestinationServiceID: api-0-api, LocalServiceAddress: 10.1.0.2, LocalServicePort: 8080, Mode: transparent, Config: {envoy_prometheus_bind_addr: 0.0.0.0:20200, additional_proxy_ids: []}, Upstreams: [], Expose: {Paths: []}}, Address: 10.1.0.2, Tags: [], Meta: {pod-name: api-0, k8s-namespace: shop, k8s-service-name: api, managed-by: consul-k8s-endpoints-controller, external-source: kubernetes, synthetic-node: "true", pod-uid: api, k8s-hostname: api-0, k8s-namespaced-pod: "true"}}, Check: {Node: n1-virtual, CheckID: shop/api-0-api-sidecar-proxy, Name: Kubernetes Readiness Check, Type: kubernetes-readiness, Status: passing, Output: Kubernetes health checks passing, ServiceID: api-0-api-sidecar-proxy}}}
    - {type: services, body: {Put: [{ID: shop/api, Cluster: "", Namespace: shop, Name: api, Service: shop_api, ClusterIPs: [10.96.0.2], ExternalIPs: null, NodePorts: null, ExcludedPorts: null, NodeLocal: false, Ports: [{Port: 8080, Name: "", Protocol: "", Default: true, PortName: "", ProtocolSource: ""}], AnyPort: false, AppliesToVirtualIPs: true, DialedDirectly: false, Hosts: [api-0], SessionAffinity: false, SharesIntentionsWith: null, SharesPartlyWith: null, TrafficDistribution: "", IsVacant: false}], Delete: []}}
    - {type: register, body: {Node: a1, Address: 10.0.0.1, Service: {ID: mesh-gateway, Service: mesh-gateway, Address: 10.1.9.1, Port: 8443, Kind: mesh-gateway}}}
    - {type: register, body: {Node: a1, Address: 10.0.0.1, Service: {ID: consul, Service: consul, Address: 10.1.8.1, Port: 8300}}}
    - {type: register, body: {Node: a1, Address: 10.0.0.1, Service: {ID: mesh-gateway, Service: mesh-gateway, Address: 10.1.9.1, Port: 8443, Kind: mesh-gateway, Meta: {consul-wan-federation: "1", hanse-instance-routing: "1"}, TaggedAddresses: {wan: {Address: 192.0.2.1, Port: 443}}}}, at: dc1}
    - {type: federationState, at: dc1, body: {}}
    - {type: register, body: {Node: a1, Address: 10.0.0.1, Service: {ID: mesh-gateway, Service: mesh-gateway, Address: 10.2.9.1, Port: 8443, Kind: mesh-gateway, Meta: {consul-wan-federation: "1", hanse-instance-routing: confirmed}, TaggedAddresses: {wan: {Address: 192.0.2.2, Port: 443}}}}, at: dc2}
    - {type: federationState, at: dc2, body: {}}
  defaults: ""
  defaultAllow: false
  envoys: [{id: mesh-gateway, version: 1.40.2, tls: BoringSSL, metadata: {namespace: default, partition: default, hanse_stable_listeners: "true", hanse_long_polls: "true", hanse_retries: "true", hanse_linux: "6.15", hanse_reports: "true"}}]
  bootstraps: []
