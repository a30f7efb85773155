/**
 * Runs an operator's edit with the CLI, and checks the rule for it: a command changes nothing if a controller would undo
 * the edit, and an edit that it confirms lasts.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestCluster } from './cluster.ts'
import { contentOf, type Entry } from './entries.ts'
import * as model from './model.ts'
import type { Command } from './sequence.ts'

const KIND = 'service-intentions'

/** Returns the entry that a command asks for; undefined if none remains. */
function intended({ words, destination, source }: Command, before: Entry | undefined): Entry | undefined {
  const others = before?.Sources?.filter(({ Name, Datacenter }) => Name !== source.Name || Datacenter) ?? []
  const Sources = words === 'config delete' ? [] : words === 'intention delete' ? others : [...others, source]
  return Sources.length > 0 ? { ...before, Kind: KIND, Name: destination, Sources } : undefined
}

async function argumentsOf(primary: TestCluster, { words, destination, source }: Command, wanted: Entry | undefined) {
  if (words === 'intention create') return ['-replace', `-${source.Action}`, source.Name, destination]
  if (words === 'intention delete') return [source.Name, destination]
  if (words === 'config delete') return ['-kind', KIND, '-name', destination]
  const stored = await primary.get<{ Name: string; Meta?: object }[]>(`/v1/config/${KIND}`)
  const { Meta } = stored.find(({ Name }) => Name === destination) ?? {}
  const file = join(primary.machine.dataDir, 'entry.json')
  writeFileSync(file, JSON.stringify({ ...JSON.parse(contentOf(wanted)), Meta }))
  return [file]
}

/** @param reachable - the clusters that can reach the primary, as they were after the last step */
export async function runEdit(
  primary: TestCluster,
  token: string,
  command: Command,
  reachable: readonly model.Cluster[],
) {
  const key = `${KIND}/${command.destination}`
  const read = async () => (await primary.replicas([KIND])).get(key)
  const before = await read()
  const wanted = intended(command, before)
  const words = [...command.words.split(' '), ...(await argumentsOf(primary, command, wanted))]
  const { status, stderr } = await primary.machine.attempt(token, words)
  const edited = await read()
  const isChange = contentOf(wanted) !== contentOf(before)
  const undoer = before && isChange && reachable.find((each) => model.undoesEdits(each, before, key))
  if (status === 0) {
    assert.ok(!undoer, `the command has made an edit that ${undoer ? undoer.name : ''} undoes`)
    assert.equal(contentOf(edited), contentOf(wanted), 'the command has made another edit')
  } else {
    assert.deepEqual(edited, before, 'a failed command has changed the entry')
    assert.match(stderr, /comes from .*ServiceIntentions/)
    if (undoer) assert.match(stderr, /kubectl (?:edit|delete) serviceintentions --namespace/)
    // Without the owner's resource, only another cluster's copy or an unreachable owner is a reason.
    const isOwnerReachable = reachable.some(({ name }) => name === before?.owner)
    assert.ok(isChange && before?.owner && (undoer || before.hasCopies || !isOwnerReachable), `refused: ${stderr}`)
  }
  async function assertLasts(): Promise<void> {
    const now = await read()
    if (status !== 0 || !isChange) return
    // A cluster whose resource was in conflict with a deleted entry publishes it.
    const isSuccessor = wanted === undefined && now?.owner !== before?.owner
    assert.ok(isSuccessor || contentOf(now) === contentOf(wanted), `the edit was undone: ${JSON.stringify(now)}`)
  }
  return { key, edited, outcome: status === 0 ? 'made' : 'refused', assertLasts }
}
