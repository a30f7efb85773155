/**
 * Divides the test files that need only Node between `npm test`, which must stay quick, and `npm run test:e2e`.
 */
import { dependentsOf } from './import-graph.mjs'
import { testFiles } from './test-runs.mjs'

/** Tests in `src/` that start many threads or processes, wait for real timeouts, or render many scenarios. */
export const SLOW_IN_SOURCE = [
  'src/api/retained-memory.test.ts',
  'src/api/workers/connections.test.ts',
  'src/api/workers/stopping.test.ts',
  'src/api/workers/worker-pool.test.ts',
  'src/backup/s3/destination.test.ts',
  'src/gossip/gossip.test.ts',
  'src/kubernetes/injection/pod-admissions.test.ts',
  'src/store/crash.test.ts',
  'src/store/etcd/member-process.test.ts',
  'src/store/sqlite-engine.test.ts',
  'src/tunnel/agent.test.ts',
  'src/tunnel/faults.test.ts',
  'src/xds/scenarios.test.ts',
]

/** The helpers that start whole servers, in the test's process or in their own. */
const SERVER_HELPERS = ['test/support/servers.ts', 'test/support/datacenter.ts']
const isHelper = (file) => file.startsWith('test/support/') || file.includes('/testing/')

const inSource = testFiles('src', { deep: true })
/** They stay beside their code, because only there can they import its internals. */
const endToEndInSource = new Set([...dependentsOf(inSource, SERVER_HELPERS, isHelper), ...SLOW_IN_SOURCE])

/** Files that can share a process with any other. */
export const unitTests = () => inSource.filter((file) => !endToEndInSource.has(file))

/** Files that start whole servers, or are slow. */
export const endToEndTests = () => [
  ...[
    'test/autonomy',
    'test/e2e-local',
    'test/e2e-agent',
    'test/servers',
    'test/simulation',
    'test/xds-golden',
  ].flatMap((folder) => testFiles(folder)),
  ...endToEndInSource,
]
