/**
 * `hanse takeover`: replaces the servers of a running Consul datacenter. See docs/decisions/0034-takeover.md.
 *
 * The steps are in plan.ts (checks), follow-consul.ts (imports until Consul stops) and switch-over.ts (join and
 * verification). Each run reads its starting point from the Hanse servers.
 */
import { escapeLine, MINUTE_MS, systemClock, systemRandom, uuid } from '#base'
import { TakeoverPlan, type TakeoverStatus } from '#codec'
import { LOCAL_AGENT_FLAGS } from '../api-flags.ts'
import type { Command, CommandContext } from '../command.ts'
import { confirm } from '../confirm.ts'
import { cliError } from '../errors.ts'
import { CONSUL_FLAGS, ConsulApi } from './consul-api.ts'
import { followConsul, isStopped, type Loss } from './follow-consul.ts'
import { HanseApi } from './hanse-api.ts'
import { makePlan } from './plan.ts'
import type { TakeoverRun } from './run.ts'
import { switchOver, verifyFollowers } from './switch-over.ts'

/** Longer than the two minutes within which every agent runs anti-entropy. */
const DEFAULT_TIMEOUT_MS = 3 * MINUTE_MS
const WRITES_LOST = 2

export const command: Command = {
  name: 'takeover',
  help: `Replaces the servers of a running Consul datacenter with the Hanse servers at -http-addr. The command compares their settings,
shows its plan, and imports Consul's data, again after each write. It then waits until you stop Consul's servers, joins their
agents, and verifies that the agents call the new servers. It can be interrupted at any time: run it again to resume.
Both tokens must be management tokens. See docs/guides/migrate-from-consul.md.`,
  flags: {
    ...Object.fromEntries(Object.entries(LOCAL_AGENT_FLAGS).filter(([name]) => name !== 'token')),
    'token-file': {
      kind: 'string',
      value: 'file',
      help: 'File containing the ACL token for Hanse (CONSUL_HTTP_TOKEN_FILE, or the token in CONSUL_HTTP_TOKEN)',
    },
    ...CONSUL_FLAGS,
    'dry-run': { kind: 'bool', help: 'Run the checks, show the plan, and change nothing' },
    'auto-approve': { kind: 'bool', help: 'Do not ask for confirmation' },
    overwrite: { kind: 'bool', help: 'Import although the Hanse servers have keys or services, which are lost' },
    'drop-peerings': { kind: 'bool', help: 'Import although Consul has cluster peerings, which are lost' },
    'assume-stopped': {
      kind: 'list',
      value: 'node',
      help: 'A Consul server whose host is switched off, and so cannot refuse connections. Can be repeated',
    },
    timeout: {
      kind: 'string',
      value: 'duration',
      help: 'How long to wait for the agents after the switch (default: 3m)',
    },
  },
  exits: { [WRITES_LOST]: "Hanse has taken over, but Consul's last writes are or may be lost" },
  async run(context) {
    const { flags, signal } = context
    const timeoutMs = flags.durationMs('timeout') ?? DEFAULT_TIMEOUT_MS
    const consul = new ConsulApi(context)
    const hanse = new HanseApi(context, consul.token)
    // Names come from Consul's catalog and KV store, where any client may have chosen them.
    const print = (line: string) => context.print(escapeLine(line))
    const options = { overwrite: flags.bool('overwrite'), dropPeerings: flags.bool('drop-peerings') }
    const assumedStopped = flags.list('assume-stopped')
    try {
      return await takeOver(
        { ...options, assumedStopped, timeoutMs, consul, hanse, print, signal, clock: systemClock },
        context,
      )
    } finally {
      consul.close()
      hanse.close()
    }
  },
}

async function takeOver(run: TakeoverRun, context: CommandContext): Promise<number> {
  const { hanse, print } = run
  const status = await hanse.status()
  const stored = status.Plan ?? TakeoverPlan.of()
  const { Probes } = await hanse.status({ Servers: stored.Servers })
  const running = (Probes ?? []).filter(({ State }) => State === 'running').map(({ Name }) => Name)
  const isDryRun = context.flags.bool('dry-run')

  if (status.Import?.SwitchedMs) {
    print(`Hanse took over at ${new Date(status.Import.SwitchedMs).toISOString()}. Nothing is imported again.`)
    if (running.length > 0) throw cliError('TAKEOVER_CONSUL_RETURNED', { servers: running.join(', ') })
    return isDryRun ? 0 : finish(run, stored, undefined)
  }
  const hasStopped = Probes?.length && Probes.every((probe) => isStopped(run, probe)) && !(await run.consul.responds())
  const resumed = hasStopped ? describeResumption(run, status) : undefined
  const planned = resumed ? stored : await makePlan(run)
  if (isDryRun) {
    print('Dry run: nothing has changed')
    return 0
  }
  if (!(await confirm(context, 'Take over this datacenter?'))) {
    print('Nothing has changed')
    return 1
  }
  const plan = { ...planned, RunID: uuid(systemRandom) }
  await hanse.apply({ Plan: plan })
  return finish(run, plan, resumed ?? (await followConsul(run, plan)))
}

/** Describes a takeover whose Consul servers stopped while no command was watching them. */
function describeResumption({ print, overwrite }: TakeoverRun, { Import, InUse }: TakeoverStatus): Loss {
  if (Import === null) throw cliError('TAKEOVER_NOTHING_IMPORTED', {})
  const at = new Date(Import.ImportedMs).toISOString()
  if (InUse && !overwrite) throw cliError('TAKEOVER_IMPORT_EXPIRED', { at })
  const line = `Consul's servers stopped while this command was not running. Writes after the last import (index ${Import.Index}, ${at}) are unknown and lost.`
  print(line)
  print("To lose nothing, start Consul's servers again, and then this command.")
  return { isPossible: true, lines: [line] }
}

async function finish(run: TakeoverRun, plan: TakeoverPlan, loss: Loss | undefined): Promise<number> {
  const { print } = run
  try {
    await switchOver(run, plan)
  } finally {
    // A later run could not repeat this report.
    for (const line of loss?.lines ?? []) print(line)
  }
  await verifyFollowers(run, plan)
  print(
    "Takeover complete. Disable the service of Consul's servers, and put the new servers in the agents' retry_join.",
  )
  return loss?.isPossible ? WRITES_LOST : 0
}
