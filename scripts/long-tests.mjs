/**
 * Test files that are too slow for every run. They run in `.ci/long`, with a suite's `--all` flag, or when they are named.
 *
 * They cover variations and failure scenarios. Every other file runs in `.ci/run`, if its suite does.
 */

const BY_FOLDER = {
  src: `
    api/retained-memory api/workers/connections api/workers/stopping api/workers/worker-pool cli/cluster-context
    cli/config/owned-entries cli/intention/block cli/invited-datacenter k8s-commands/cluster/lost-data
    kubernetes/injection/pod-admissions store/etcd/member-process`,
  'src/kubernetes/controller': `
    admission/change-warnings entries/entry-copies entries/shared-datacenter external-servers
    federation/rotated-secrets gateway-api/any-forbidden-kind
    gateway-api/forbidden-kinds gateway-api/held-objects`,
  'test/autonomy': 'model',
  'test/browser': `
    access actions broken caller-datacenters invited k8s-ui keys many namespaces overfull service-traffic services
    single-sign-on site traffic-graph`,
  'test/compat': `
    accepted-entries all-pairs backups chaos closed-address dashboard envoy-dead-gateway envoy-deprecations
    envoy-gateway-certificates envoy-gateway-moves envoy-gateway-protocols envoy-kept-connections
    envoy-load-balancer envoy-lost-token envoy-name-migration envoy-peer-callers envoy-rewrites
    envoy-service-returns envoy-settings envoy-shared-sidecar envoy-slow-readers envoy-termination
    envoy-troubleshoot envoy-zones fidelity issuer-policy join-in-use local-ca namespace-wildcards
    outbound-promotion pairs parity peering-survival proxy-states rotate success-rate up-envoy`,
  'test/e2e-agent': `
    bad-start check-interruptions cloud-join direct-federation local-ca-agents peering-secondary signals switches
    trust-tokens`,
  'test/e2e-local': `
    certificates crash demo-traffic disaster-recovery emptied-primary expected-members former-primary members
    mesh-identity mismatch outage promote-without-acls promote resume return service-exports snapshot
    stranger-primary up without-primary`,
  'test/etcd': `
    behind bootstrap crash deaths duty endpoints expiry faults gone handover histories leaving local-ca moving
    named other-etcd patroni readers rebuild servers silence steady strangers unprotected up upgrade upkeep`,
  'test/kube': `
    admission autonomy catalog-sync changes client-agents-external client-agents declared-federation document
    egress external-servers from-consul gateway-api gateways growth guards guide-upgrade helm-versions join-in-use
    login machines manual-automated-canary manual-federation manual-gateways manual-intentions manual-machines
    manual-operations manual-peering manual-pods manual-replica manual-requests manual-second-cluster manual-start
    manual-traffic mesh migration missing-objects mistakes neighbours newest-kubernetes own-pki platform-values
    protocols recovery security shorthand-values strict-namespace traffic trust-guide trust two-secondaries unchanged
    upgrade-command upgrade values variations workload-values`,
  'test/netns': `
    address-tables all-faults cluster-set dead-peers denied-plaintext dns-redirection etcd-partition failures
    faults federation first-server full-disk ipv6 lossy-link mesh-addresses moving operating
    outbound-only-operations permissive proxy-balance redirect-traffic server-handover service-ports
    shared-datacenter syn-filter systemd transparency tunnel-routes tunnel-status virtual-ips wan-address`,
  'test/releases': `
    client-agent envoy-rollback external-servers invited-federation new-tokens outbound-only secondary trust
    unsupported way-back`,
  'test/servers': `
    duties federation grpc-loading operator own-server-ca proxy-capacity proxy-relay start-order status-unknown
    traffic-bad-reports xds-from-scratch xds-recomputations`,
  'test/simulation': 'gossip seeds',
  'test/takeover': `
    agent-in-place beside-consul checks envoy-beside-agent federation gateways-beside-agent hanse-agent hints
    import interruptions listener-names story vault way-back`,
  'test/xds-golden': 'render-record',
}

export const LONG_TESTS = Object.entries(BY_FOLDER).flatMap(([folder, names]) =>
  names.match(/\S+/g).map((name) => `${folder}/${name}.test.ts`),
)
