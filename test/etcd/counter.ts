/**
 * A process that increments one key while behind.test.ts is blocked.
 *
 * Arguments: PREFIX COUNT ENDPOINT….
 */
import { argv } from 'node:process'
import { committed, put } from '../../src/store/testing/contract-fixture.ts'
import { openEngine } from './storm.ts'

const [, , prefix = '', count = '', ...endpoints] = argv
const engine = await openEngine(endpoints, prefix, 'counter')
for (let at = 1; at <= Number(count); at++) await committed(engine, { writes: [put('count', String(at))] })
await engine.close()
