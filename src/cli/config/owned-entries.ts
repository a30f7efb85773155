/**
 * Stops the `config` and `intention` commands before an edit that a Kubernetes controller would undo.
 */
import { HanseError, shellQuote } from '#base'
import { encodePathSegment } from '#client'
import { anyConfigEntry, type ConfigEntry, EntryOwnership, type Intention, type UndoneEdit } from '#codec'
import type { AgentApi } from '../agent-api.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { primaryDatacenterReadParams } from '../read-modify-write.ts'
import { type ConfigEntryKindAndName, configEntryApiPath } from './entry-name.ts'
import { bodyOfFailure } from './local.ts'

/** An edit of one of the federation's entries. */
interface Edit extends ConfigEntryKindAndName {
  /** The prefix of the error. */
  readonly doing: string
  /** The owner in the Meta of the written entry. */
  readonly owner?: string | undefined
  /** Returns the entry after the edit; undefined if that deletes it. */
  after(stored: ConfigEntry): ConfigEntry | undefined
  /** The hint for a resource that may be gone. */
  readonly ifGone?: string
}

/** Consul lacks the route, and leaves only the entry's Meta to go by. */
async function readOwnership(agent: AgentApi, { doing, kind, name, owner }: Edit): Promise<EntryOwnership> {
  const path = `/v1/internal/entry-ownership/${encodePathSegment(kind)}/${encodePathSegment(name)}`
  try {
    return await agent.get(doing, { path, kind: EntryOwnership }, { owner })
  } catch (error) {
    if (bodyOfFailure(error, 404) === undefined) throw error
  }
  const { presumedResourcesOf, normalizeEntry } = await import('#mesh')
  const query = await primaryDatacenterReadParams(agent)
  const Entry = await agent.get(doing, { path: configEntryApiPath({ kind, name }), kind: anyConfigEntry }, query)
  const PrimaryDatacenter = String(query['dc'] ?? 'unknown')
  const Resources = presumedResourcesOf(Entry, PrimaryDatacenter)
  return EntryOwnership.of({ Entry: normalizeEntry(Entry), PrimaryDatacenter, Resources })
}

function hintFor({ flags }: CommandContext, undone: UndoneEdit, edit: Edit): string {
  const { Owner, Command, Changes, Blocks, IsConfirmed } = undone
  const context = flags.has('context') ? `-context ${shellQuote(flags.string('context') ?? '')} ` : ''
  const action = Command.startsWith('kubectl get') ? 'find the resource, and change it' : 'change the resource'
  const blocks = (Blocks ?? []).map((each) => `  hanse intention block ${context}${each}`)
  // Deleting the entry would also drop its other intentions or settings.
  const read = `hanse config read ${context}-kind ${edit.kind} -name ${shellQuote(edit.name)}`
  const ifGone = edit.ifGone ?? `write the entry without its Meta, with "hanse config write". To print it: ${read}`
  const doubt = `The servers cannot confirm that the resource still exists. If it is gone, ${ifGone}`
  return [
    ...(Command === ''
      ? ['nothing has changed. Run the command again once the entry is gone']
      : [`nothing has changed. In cluster "${Owner}", ${action}:`, `  ${Command}`]),
    ...(Changes ?? []).map((each) => `  # ${each}`),
    ...(blocks.length > 0 ? ['To shut the caller out now, whatever the resources say:', ...blocks] : []),
    ...(IsConfirmed ? [] : [doubt]),
  ].join('\n')
}

/** @throws REQUEST_FAILED if a controller would undo the edit. A local entry outranks every resource, and is left alone. */
export async function requireLastingEdit(context: CommandContext, agent: AgentApi, edit: Edit): Promise<void> {
  if (context.flags.bool('local')) return
  const ownership = await readOwnership(agent, edit).catch((error: unknown) => {
    // The write itself reports an invalid name, a missing permission or an unreachable agent.
    if (!(error instanceof HanseError)) throw error
  })
  if (!ownership?.Entry || !ownership.Resources?.length) return
  const { findUndoneEdit } = await import('#mesh')
  const after = edit.after(ownership.Entry)
  const undone = findUndoneEdit(ownership, after)
  if (undone === undefined) {
    const silent = after === undefined && ownership.Resources.find(({ State }) => State === 'silent')
    if (silent)
      context.warn(`Note: if the controller of ${JSON.stringify(silent.Owner)} returns, it writes the entry again.`)
    return
  }
  if (!undone.IsConfirmed && !ownership.RefusesUnchecked) {
    const blocks = (undone.Blocks ?? []).map((each) => `\nTo shut the caller out: hanse intention block ${each}`)
    // A server that has the route names the resource in the write's own warning.
    if (!ownership.Edit) context.warn(`Warning: ${undone.Reason}`)
    return context.warn(`Warning: this lasts only if the entry's Kubernetes resource is gone.${blocks.join('')}`)
  }
  const hint = hintFor(context, undone, edit)
  throw cliError('REQUEST_FAILED', { doing: edit.doing, reason: undone.Reason, hint })
}

/** Like `requireLastingEdit()`, for an entry as `config write` sends it. */
export async function requireLastingWrite(
  context: CommandContext,
  agent: AgentApi,
  edit: Omit<Edit, 'after'>,
  written: unknown,
): Promise<void> {
  const { decodeEntryJson, kubernetesOwnerOf, normalizeEntry } = await import('#mesh')
  let entry: ConfigEntry
  try {
    entry = normalizeEntry(decodeEntryJson(JSON.stringify(written)))
  } catch (error) {
    // The write itself reports an invalid entry.
    if (error instanceof HanseError) return
    throw error
  }
  await requireLastingEdit(context, agent, { ...edit, owner: kubernetesOwnerOf(entry, ''), after: () => entry })
}

/** Like `requireLastingEdit()`, for one intention. */
export async function requireLastingIntention(
  context: CommandContext,
  agent: AgentApi,
  doing: string,
  intention: Intention,
  isDeletion = false,
): Promise<void> {
  const { entryAfterIntention } = await import('#mesh')
  const after = (stored: ConfigEntry) => entryAfterIntention(stored, intention, isDeletion)
  await requireLastingEdit(context, agent, {
    doing,
    kind: 'service-intentions',
    name: intention.DestinationName,
    after,
  })
}
