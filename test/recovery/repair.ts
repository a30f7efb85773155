/**
 * The operator, who waits for the federation to heal, and otherwise runs only the commands that `status` prints.
 */
import assert from 'node:assert/strict'
import { errorMessageOf, MINUTE_MS } from '#base'
import { within } from './fast-time.ts'
import {
  assertConnected,
  assertHealthyStatus,
  assertNewDenyApplies,
  assertRemovedStayOut,
  problemsOf,
} from './invariants.ts'
import type { World } from './world.ts'

/** How long the operator waits before each look at the status. */
const PATIENCE_MS = 12_000
const MAX_REMEDIES = 8
/** The waits in a row after which the operator gives up, or turns to a last resort. */
const WAITS = { most: 15, beforeLastResort: 3 }
const MAX_REPEATS = 2
/** The problems with which a planned step asks for the operator's decision. */
const DECISIONS = ['OWN_DATA', 'TOKENS_EXPOSED']

type Problem = ReturnType<typeof problemsOf>[number]

const commandsOf = ({ Remedy }: Problem) =>
  Remedy.map(({ Datacenter, Args }) => `${Datacenter}$ ${Args.join(' ')}`).join('; ')

/** Returns the members' problems that have a remedy, general ones first. The operator readmits no removed datacenter. */
async function remediableProblems(world: World): Promise<readonly Problem[]> {
  const statuses = await Promise.all(world.runningMembers.map((machine) => world.status(machine)))
  return [...statuses.flatMap(({ Problems }) => Problems), ...statuses.flatMap(problemsOf)].filter(
    ({ Remedy }) => Remedy.length > 0 && Remedy.every(({ Datacenter }) => world.members.has(Datacenter)),
  )
}

/** If the status proposes to promote a removed datacenter, the manual says to promote the restored primary instead. */
async function promotionOfPrimary(world: World): Promise<Problem | undefined> {
  const { Problems } = await world.status(world.machine(world.primary))
  const problem = Problems.find(({ Code }) => Code === 'PRIMARY_OUTDATED')
  const [step] = problem?.Remedy ?? []
  if (!problem || !step || world.members.has(step.Datacenter)) return undefined
  const Args = step.Args.with(-1, world.primary)
  return { ...problem, Hint: `hanse ${Args.join(' ')}`, Remedy: [{ ...step, Datacenter: world.primary, Args }] }
}

async function applyRemedy(world: World, problem: Problem): Promise<void> {
  world.note(`  remedy for ${problem.Code}: ${commandsOf(problem)}`)
  const files = new Map([
    ['GLOBAL_TOKEN_FILE', world.newFile('global.token', await world.globalToken(world.machine(world.primary)))],
    ['NEW_TOKEN_FILE', world.newFile('new.token')],
  ])
  for (const { Datacenter, Args, Token, Stdout } of problem.Remedy) {
    assert.ok(problem.Hint.includes(`hanse ${Args.join(' ')}`), `the hint of ${problem.Code} omits a command`)
    const machine = world.machine(Datacenter)
    const token =
      Token === 'none' ? '' : await (Token === 'global' ? world.globalToken(machine) : world.ownToken(machine))
    const words = Args.map((word) => files.get(word) ?? word)
    try {
      const output = await world.run(machine, token, words)
      if (Stdout) files.set(Stdout, world.newFile('output', output))
    } catch (error) {
      world.note(`    ${errorMessageOf(error)}`)
      break
    }
  }
  world.keepToken(files.get('NEW_TOKEN_FILE') ?? '')
}

/** Repeats each removal that no member's disk has a record of any more, so that no status could name it. */
async function repeatForgottenRemovals(world: World): Promise<void> {
  for (const [name, { verb, witnesses }] of world.removals) {
    if ([...witnesses].some((witness) => world.members.has(witness))) continue
    for (const machine of world.runningMembers) {
      if ((await world.status(machine)).PrimaryDatacenter !== machine.name) continue
      const { status } = await machine.attempt(await world.globalToken(machine), [
        'federation',
        verb,
        '-auto-approve',
        name,
      ])
      world.note(`  every record of "${verb} ${name}" is lost; repeated in ${machine.name} (exit ${status})`)
      if (status === 0) witnesses.add(machine.name)
    }
  }
}

/** Returns the first invariant that is still broken after the operator's wait, or ''. */
function brokenInvariant(world: World): Promise<string> {
  return within(PATIENCE_MS, async () => {
    await assertConnected(world)
    await assertRemovedStayOut(world)
    await assertHealthyStatus(world)
    return ''
  }).catch(errorMessageOf)
}

/** Follows remedies until all invariants hold. @throws if `status` offers none that leads there */
export async function repair(world: World): Promise<void> {
  const applied: string[] = []
  const repeatsOf = (problem: Problem) => applied.filter((commands) => commands === commandsOf(problem)).length
  // A remedy is a last resort if it has not helped before, or if its hint makes it conditional.
  const doubtOf = (problem: Problem) => 2 * repeatsOf(problem) + Number(problem.Hint.includes('Only if'))
  for (let waits = 0; ;) {
    await repeatForgottenRemovals(world)
    const broken = await brokenInvariant(world)
    if (broken === '') break
    const [offered] = (await remediableProblems(world)).toSorted((one, other) => doubtOf(one) - doubtOf(other))
    const problem = offered ?? (waits === WAITS.most - 1 ? await promotionOfPrimary(world) : undefined)
    if (!problem || (doubtOf(problem) > 0 && waits < WAITS.beforeLastResort)) {
      assert.ok(++waits < WAITS.most, `${broken}, and status names no remedy`)
      continue
    }
    assert.ok(world.isDisturbed || DECISIONS.includes(problem.Code), `${broken}, although every step was planned`)
    assert.ok(applied.length < MAX_REMEDIES && repeatsOf(problem) < MAX_REPEATS, `${broken}, despite the remedies`)
    waits = 0
    applied.push(commandsOf(problem))
    await applyRemedy(world, problem)
  }
  await assertNewDenyApplies(world)
  world.isDisturbed = false
}

/** Finishes the join of a datacenter in use, whose status asks what should happen to its data. */
export async function decideAboutOwnData(world: World, name: string): Promise<void> {
  const problem = await within(MINUTE_MS, async () => {
    const problems = problemsOf(await world.status(world.machine(name)))
    return problems.find(({ Code }) => Code === 'OWN_DATA') ?? assert.fail(`${name} does not report its own data`)
  })
  await applyRemedy(world, problem)
}
