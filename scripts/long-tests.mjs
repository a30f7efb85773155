/**
 * Test files that are too slow for every run. They run in `.ci/long`, with a suite's `--all` flag, or when named
 * explicitly, and take turns in `.ci/run`. Run this file to see whose turn it is.
 *
 * They cover slow variations and failure scenarios. The files that cover a suite's main paths always run.
 */
import { spawnSync } from 'node:child_process'
import { OF_ONE_CLUSTER } from './kube-clusters.mjs'
import { root } from './processes.mjs'

const FILES_PER_SLICE = 2
const DAY_SECONDS = 86_400

const inFolder = (folder, names) => names.match(/\S+/g).map((name) => `test/${folder}/${name}.test.ts`)

/** `.ci/run` runs it as the part `failures`. Beside other suites, a starved sidecar sends calls on a dead connection. */
const OF_AN_IDLE_MACHINE = 'test/netns/failures.test.ts'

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
    'manual-automated-canary manual-federation manual-gateways manual-intentions manual-machines manual-operations manual-peering manual-pods manual-requests manual-start manual-traffic',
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
  OF_AN_IDLE_MACHINE,
]

/** The other Kubernetes files occupy all clusters, and would add all of their minutes to the run. */
const KUBE_TAKING_TURNS = [...OF_ONE_CLUSTER, 'test/kube/upgrade.test.ts']
/** They wait for default timeouts, for four to fifteen minutes. */
const TOO_SLOW_FOR_A_TURN = [
  ...inFolder('netns', 'all-faults outbound-only-operations'),
  ...inFolder('compat', 'all-pairs'),
  ...inFolder('kube', 'manual-automated-canary missing-objects'),
]
const TAKING_TURNS = LONG_TESTS.filter(
  (file) =>
    file !== OF_AN_IDLE_MACHINE &&
    !TOO_SLOW_FOR_A_TURN.includes(file) &&
    (!file.startsWith('test/kube/') || KUBE_TAKING_TURNS.includes(file)),
)

/** Returns the long files of a turn. They are far apart in the list, so that they lengthen different suites. */
function sliceOf(turn) {
  const slices = Math.ceil(TAKING_TURNS.length / FILES_PER_SLICE)
  return TAKING_TURNS.filter((_, at) => at % slices === turn % slices)
}

/**
 * The turn is the day of the last commit, in UTC, so a commit always runs the same tests, and so does a fix on that day.
 *
 * @param {string} choice - `auto`, or the number of a turn
 */
function turnOf(choice) {
  if (/^\d+$/.test(choice)) return Number(choice)
  if (choice !== 'auto') throw new Error(`invalid HANSE_SLICE "${choice}": expected auto, none or a number`)
  const { stdout } = spawnSync('git', ['log', '-1', '--no-show-signature', '--format=%ct'], { cwd: root })
  // A source archive has no commits.
  return Math.floor(Number(stdout ?? 0) / DAY_SECONDS)
}

/** Returns the long files that this run adds. */
export const currentSlice = (choice = process.env.HANSE_SLICE || 'none') =>
  choice === 'none' ? [] : sliceOf(turnOf(choice))

/** Returns the part that `.ci/run` leaves out in a turn. Even the short form of each takes several minutes. */
export const skippedPart = (choice) => (choice === 'none' ? '' : ['applications', 'conformance'][turnOf(choice) % 2])

/**
 * Returns a shard's share of a suite's files. The long files are dealt out first, so that each shard gets as many.
 *
 * @param {string[]} files
 * @param {string} [shard] - such as `3/8`
 * @param {number} [offset] - differs between suites, so that their remainders go to different shards
 */
export function shardOf(files, shard = '1/1', offset = 0) {
  const [number, count] = shard.split('/').map(Number)
  const dealt = files.toSorted((one, other) => LONG_TESTS.includes(other) - LONG_TESTS.includes(one))
  return files.filter((file) => (dealt.indexOf(file) + offset) % count === number - 1)
}

if (process.argv[1] === import.meta.filename) {
  const choice = process.env.HANSE_SLICE || 'auto'
  const lines = process.argv[2] === '--skipped-part' ? [skippedPart(choice)] : currentSlice(choice)
  process.stdout.write(`${lines.join('\n')}\n`)
}
