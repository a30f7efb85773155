/**
 * Calls each URL in the arguments once, and prints the results as a JSON array. Runs in a pod.
 */
import { call } from './calls.ts'

process.stdout.write(JSON.stringify(await Promise.all(process.argv.slice(2).map(call))), () => process.exit())
