/**
 * `.ci/long [MINUTES] [SHARD] [--list] [PART | FILE]…`: runs the jobs that have not passed with this code, records each
 * result, and says what remains. docs/internals/test-procedures.md describes the arguments.
 */
import { dueJobs, JOBS, nextBatch, oldestOf, secondsOf } from './long-jobs.mjs'
import { exitAfterOutput, exitCode, receivedSignal, runSupervised } from './processes.mjs'
import { Results } from './recorded-results.mjs'
import { say } from './requirements.mjs'

let [minutes, shard, shards, isListing] = [Infinity, 1, 1, false]
const names = []
for (const word of process.argv.slice(2)) {
  if (word === '--list') isListing = true
  else if (/^[1-9]\d*$/.test(word)) minutes = Number(word)
  else if (/^[1-9]\d*\/[1-9]\d*$/.test(word)) [shard, shards] = word.split('/').map(Number)
  else if (JOBS.some(({ name, part }) => name === word || part === word)) names.push(word)
  else
    refuse(
      `"${word}" is neither a number of minutes, a shard such as 3/8, a test file, nor one of these parts: ${partsOf(JOBS).join(' ')}`,
    )
}
if (shard > shards) refuse(`invalid shard ${shard}/${shards}: the first number must not exceed the second`)

const isNamed = ({ name, part }) => names.length === 0 || names.includes(name) || names.includes(part)
const jobs = JOBS.filter(isNamed).filter((_, at) => at % shards === shard - 1)
const results = new Results('long')
const tried = new Set()
const passed = new Set()

if (!isListing) await runJobs()
const remaining = dueJobs(jobs, results).filter((job) => !passed.has(job))
for (const { name } of remaining) {
  const { isPassed, commit, ended } = results.of(name) ?? {}
  if (isPassed === false) say(`failed at ${commit} on ${ended}: ${name}`)
  else if (isListing) say(isPassed ? `passed at ${commit} on ${ended}: ${name}` : `has never run: ${name}`)
}
say(`\n${remaining.length} of ${jobs.length} jobs remain`)
for (const part of partsOf(remaining)) say(`  ${part}: ${describe(remaining.filter((job) => job.part === part))}`)
if (remaining.length > 0) say(`  in all: ${describe(remaining)}`)
if (!isListing) say(`${passed.size} passed, ${tried.size - passed.size} failed`)
await exitAfterOutput(tried.size > passed.size ? 1 : 0)

async function runJobs() {
  process.env.HANSE_LONG = '1'
  results.keepOnly(JOBS.map(({ name }) => name))
  const oldest = oldestOf(dueJobs(jobs, results), results)
  for (;;) {
    const due = dueJobs(jobs, results).filter((job) => !tried.has(job))
    const batch = nextBatch(due, results, minutes * 60 - process.uptime(), tried.has(oldest) ? undefined : oldest)
    if (batch.length === 0) return
    say(`\n══ ${partsOf(batch).join(', ')}: ${describe(batch)}`)
    await runBatch(batch)
  }
}

async function runBatch(batch) {
  const [{ name, command }] = batch
  const before = batch.map((job) => results.of(job.name)?.ended)
  const started = process.uptime()
  const code = await (command
    ? runSupervised('env', command.split(' '))
    : runSupervised(process.execPath, ['scripts/suite.mjs', '--record', ...batch.map((job) => job.name)]))
  if (receivedSignal !== undefined) await exitAfterOutput(exitCode(null, receivedSignal))
  if (command) results.record(name, code === 0, process.uptime() - started)
  results.reload()
  for (const [at, job] of batch.entries()) {
    // A file has no new result if its programs or clusters could not be provided.
    if (results.of(job.name)?.ended === before[at]) results.record(job.name, false, 0)
    tried.add(job)
    if (results.of(job.name).isPassed) passed.add(job)
  }
}

function partsOf(some) {
  return [...new Set(some.map(({ part }) => part))]
}

function describe(some) {
  const guessed = some.filter(({ name }) => !results.of(name)?.seconds).length
  const time = `about ${Math.ceil(secondsOf(some, results) / 60)} min`
  return `${some.length} ${some.length === 1 ? 'job' : 'jobs'}, ${time}${guessed > 0 ? ` (${guessed} never timed)` : ''}`
}

function refuse(message) {
  process.stderr.write(`${message}\n`)
  process.exit(2)
}
