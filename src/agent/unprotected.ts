/**
 * Keeps a server from creating a datacenter that is unprotected by accident. The rule: a new server that listens beyond
 * loopback, and whose settings mention no switch, may join a datacenter, but not create one.
 */
import { existsSync } from 'node:fs'
import { type HanseError, isLoopback } from '#base'
import { agentError } from './agent-errors.ts'
import { configReaderOf } from './config/load.ts'
import type { RuntimeConfig } from './config/runtime.ts'
import { mentionsProtection } from './config/switches.ts'
import { isNewDataDirectory } from './node-id.ts'
import { hasServerData, pendingSnapshotPath } from './store/data-kinds.ts'

function listensBeyondLoopback({ listen, ports }: RuntimeConfig): boolean {
  return (Object.keys(listen) as (keyof typeof listen)[]).some(
    (name) =>
      ports[name] >= 0 && [listen[name]].flat().some((host) => !isLoopback(host) && !host.startsWith('unix://')),
  )
}

/**
 * Writes nothing.
 *
 * @returns the error to throw if the server finds no datacenter to join; undefined if it may create one
 * @throws UNPROTECTED_DATACENTER if its settings already show that it would create one
 */
export function checkUnprotectedServer(config: RuntimeConfig): HanseError | undefined {
  const { server, dev, dataDir, datacenter, store } = config
  if (!server || dev || mentionsProtection(configReaderOf(config)) || !listensBeyondLoopback(config)) return undefined
  if (!isNewDataDirectory(dataDir) || hasServerData(dataDir) || existsSync(pendingSnapshotPath(dataDir)))
    return undefined
  const refusal = agentError('UNPROTECTED_DATACENTER', { datacenter })
  if (store.kind === 'sqlite') throw refusal
  return refusal
}
