/**
 * Smoke test of the benchmark of failures. It needs root and HANSE_ENVOY.
 */
import { smokeTest } from './smoke-test.ts'

smokeTest('failures')
