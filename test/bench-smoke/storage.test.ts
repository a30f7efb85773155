/**
 * Smoke tests of the benchmarks of storage. They need HANSE_ETCD.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('scale')
smokeTest('import')
smokeTest('writes')
smokeTest('etcd')
