/**
 * Test files that are too slow for every run. They run in `.ci/long`, with a suite's `--all` flag, or when they are named.
 *
 * They cover variations and failure scenarios. Every other file runs in `.ci/run`, if its suite does.
 */
const inFolder = (folder, names) => names.match(/\S+/g).map((name) => `test/${folder}/${name}.test.ts`)

export const LONG_TESTS = [
  ...inFolder('browser', 'actions broken caller-datacenters invited keys many overfull service-traffic services'),
  ...inFolder(
    'compat',
    'backups chaos dashboard envoy-gateway-moves envoy-name-migration envoy-peer-callers envoy-service-returns local-ca rotate success-rate up-envoy',
  ),
  ...inFolder('e2e-agent', 'bad-start check-interruptions local-ca-agents peering-secondary'),
  ...inFolder('servers', 'status-unknown'),
  ...inFolder(
    'e2e-local',
    'certificates disaster-recovery mesh-identity mismatch promote-without-acls resume return snapshot stranger-primary up',
  ),
  ...inFolder(
    'etcd',
    'bootstrap crash deaths faults gone leaving local-ca moving named other-etcd patroni readers rebuild steady strangers up upgrade upkeep',
  ),
  ...inFolder(
    'kube',
    `admission autonomy changes declared-federation document egress external-servers gateways growth guards guide-upgrade mesh migration mistakes neighbours own-pki protocols recovery security traffic trust
    catalog-sync client-agents client-agents-external from-consul helm-versions join-in-use machines missing-objects platform-values trust-guide two-secondaries upgrade upgrade-command values variations`,
  ),
  ...inFolder(
    'kube',
    'manual-automated-canary manual-federation manual-gateways manual-intentions manual-machines manual-operations manual-peering manual-pods manual-requests manual-second-cluster manual-start manual-traffic',
  ),
  ...inFolder(
    'compat',
    'accepted-entries all-pairs envoy-load-balancer join-in-use outbound-promotion peering-survival',
  ),
  ...inFolder(
    'netns',
    'address-tables all-faults cluster-set dead-peers dns-redirection etcd-partition federation full-disk ipv6 lossy-link moving operating outbound-only-operations proxy-balance server-handover shared-datacenter systemd tunnel-routes tunnel-status',
  ),
  ...inFolder('releases', 'envoy-rollback new-tokens secondary way-back'),
  ...inFolder('takeover', 'envoy-beside-agent federation gateways-beside-agent hanse-agent interruptions story'),
  ...inFolder('takeover', 'hints listener-names vault way-back'),
  ...inFolder('servers', 'traffic-bad-reports'),
  ...inFolder('simulation', 'gossip'),
  ...inFolder('compat', 'envoy-gateway-certificates envoy-kept-connections envoy-slow-readers issuer-policy'),
  ...inFolder('e2e-agent', 'cloud-join direct-federation'),
  ...inFolder('e2e-local', 'demo-traffic members promote service-exports'),
  ...inFolder('etcd', 'endpoints expiry handover'),
  ...inFolder('releases', 'client-agent external-servers invited-federation outbound-only trust'),
  ...inFolder('servers', 'own-server-ca xds-recomputations'),
  ...inFolder('takeover', 'import'),
  ...inFolder('browser', 'namespaces traffic-graph'),
  'src/kubernetes/controller/gateway-api/any-forbidden-kind.test.ts',
  ...inFolder('netns', 'failures'),
]
