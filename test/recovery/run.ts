/**
 * `npm run histories -- 1-100 "join:dc2 promote:dc2"`: plays seeds, ranges of seeds and written histories. `--keep`
 * also prints the steps and keeps the logs of those that pass.
 */
import { parseArgs } from 'node:util'
import { describeOutcome, play } from './play.ts'
import { drawHistory } from './sequence.ts'

const { values, positionals } = parseArgs({ allowPositionals: true, options: { keep: { type: 'boolean' } } })

function historiesOf(argument: string): { readonly name: string; readonly words: readonly string[] }[] {
  if (!/^\d+(-\d+)?$/.test(argument)) return [{ name: 'history', words: argument.trim().split(/\s+/) }]
  const [first = 0, last = first] = argument.split('-').map(Number)
  return Array.from({ length: last - first + 1 }, (_, at) => ({
    name: `seed ${first + at}`,
    words: drawHistory(first + at),
  }))
}

const histories = (positionals.length > 0 ? positionals : ['1-9']).flatMap(historiesOf)
let failed = 0
for (const { name, words } of histories) {
  const before = process.cpuUsage()
  const outcome = await play(words, values.keep)
  const { user, system } = process.cpuUsage(before)
  if (outcome.failure) failed++
  const cost = `${((user + system) / 1e6).toFixed(1)} CPU s`
  process.stdout.write(`${outcome.failure ? 'FAILED' : 'ok'} ${name} (${cost}): ${words.join(' ')}\n`)
  if (outcome.failure || values.keep)
    process.stdout.write(`${describeOutcome(words, outcome).replace(/^/gm, '    ')}\n`)
}
process.stdout.write(`${histories.length - failed} passed, ${failed} failed\n`, () => process.exit(failed > 0 ? 1 : 0))
