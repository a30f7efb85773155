/**
 * Divides the test files that need only Node between `npm test`, which must stay quick, and `npm run test:e2e`.
 */
import { testFiles } from './test-runs.mjs'

/** Tests in `src/` that start many threads or processes, wait for real timeouts, or render many scenarios. */
const SLOW_IN_SOURCE = [
  'src/api/retained-memory.test.ts',
  'src/api/workers/connections.test.ts',
  'src/api/workers/stopping.test.ts',
  'src/api/workers/worker-pool.test.ts',
  'src/store/crash.test.ts',
  'src/xds/scenarios.test.ts',
]

/** Files that can share a process. */
export const unitTests = () => testFiles('src', { deep: true }).filter((file) => !SLOW_IN_SOURCE.includes(file))

/** Files that start whole servers, or are slow. */
export const endToEndTests = () => [
  ...['test/e2e-local', 'test/e2e-agent', 'test/servers', 'test/simulation', 'test/xds-golden'].flatMap((folder) =>
    testFiles(folder),
  ),
  ...SLOW_IN_SOURCE,
]
