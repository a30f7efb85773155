/**
 * Smoke tests of the benchmarks of reads and gossip. They need HANSE_CONSUL, Chromium, root and the cgroup v1 `cpu` controller.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('http')
smokeTest('dns')
smokeTest('agent-reads')
smokeTest('readers')
smokeTest('features')
smokeTest('gossip')
