/**
 * A process that replaces all data with one record while behind.test.ts is blocked.
 *
 * Arguments: PREFIX KEY ENDPOINT….
 */
import { argv } from 'node:process'
import { content, inBatches } from '../../src/store/testing/contract-fixture.ts'
import { openEngine } from './storm.ts'

const [, , prefix = '', key = '', ...endpoints] = argv
const engine = await openEngine(endpoints, prefix, 'replacer')
await engine.replaceAll(inBatches([content(key, 'new')]))
await engine.close()
