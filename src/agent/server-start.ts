/**
 * The first stage of a server's start: it starts gossip, and only then loads agent.ts. The other members declare a
 * silent server failed after about five seconds, which invalidates its node's sessions. Keep the imports few.
 */

import { type HanseError, Metrics } from '#base'
import { AuditLog, withPrimaryDatacenterGetter } from '#endpoints'
import { storeError } from '#store'
import type { Agent, ServerMember } from './agent.ts'
import type { AgentDependencies, AgentOptions } from './assembly.ts'
import { ComponentStack } from './component-stack.ts'
import { openStandaloneStore } from './core/data.ts'
import { EffectivePrimaryDatacenter } from './core/effective-primary.ts'
import { startServerNetwork } from './core/network.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './core/options.ts'
import { clearUnjoined, loadOrCreateNodeId, markUnjoined } from './node-id.ts'
import { type ConfigWithTlsIdentities, loadConfigTlsIdentities } from './settings.ts'
import { type DataDirectory, openDataDirectory } from './store/data-directory.ts'
import { rejectConsulDataDirectory } from './store/data-kinds.ts'
import { locateStore } from './store/location.ts'
import { guardSwitches } from './switch-record.ts'
import { checkUnprotectedServer } from './unprotected.ts'

/**
 * Starts a server and resolves once it is serving.
 *
 * @throws HanseError for a problem with the configuration, certificates, data directory or ports, after stopping the
 *   components already started
 */
export async function assembleServer(options: AgentOptions, dependencies: AgentDependencies): Promise<Agent> {
  const { config } = options
  const settings = loadConfigTlsIdentities(config, dependencies.clock)
  rejectConsulDataDirectory(config)
  const creationRefusal = checkUnprotectedServer(config)
  const log = dependencies.logSink.logger('agent')
  const started = new ComponentStack(log)
  const directory = started.add(openDataDirectory(config.dataDir), (opened) => opened.release())
  try {
    const recordSwitches = guardSwitches(config, log)
    if (creationRefusal) {
      log.warn('this server can only join a running datacenter', {
        reason: creationRefusal.message,
        remedy: creationRefusal.hint ?? '',
      })
      markUnjoined(directory.path)
    }
    const member = await startMember(options, dependencies, { settings, directory, creationRefusal }, started)
    const { startComponents } = await import('./agent.ts')
    const agent = await startComponents(options, member, started)
    clearUnjoined(directory.path)
    recordSwitches()
    return agent
  } catch (error) {
    await started.stop()
    // If two servers start at once on the same empty data directory, the newly created files belong to the server that
    // locked the store. The server that failed to get the lock must not remove them.
    if (!storeError.is(error, 'STORE_LOCKED')) directory.rollBack()
    throw error
  }
}

interface CheckedStart {
  readonly settings: ConfigWithTlsIdentities
  readonly directory: DataDirectory
  readonly creationRefusal: HanseError | undefined
}

async function startMember(
  { config: configured }: AgentOptions,
  { logSink, clock, random, openStore, openAuditLog, signal = new AbortController().signal }: AgentDependencies,
  { settings, directory, creationRefusal }: CheckedStart,
  started: ComponentStack,
): Promise<ServerMember> {
  const log = logSink.logger('agent')
  const metrics = new Metrics()
  const location = locateStore(configured.store, directory.path, log)
  const primary = new EffectivePrimaryDatacenter(directory.path, () => settings.config, log)
  const config = withPrimaryDatacenterGetter(primary, { ...configured, store: location.store })
  const options: ServerCoreOptions = {
    config,
    primary,
    loadedConfig: () => settings.config,
    moveFrom: location.moveFrom,
    creationRefusal,
    nodeId: loadOrCreateNodeId(directory.path, config.nodeId, random, config.nodeName),
    dataDir: directory.path,
    identity: () => settings.server,
    https: () => settings.https,
    grpc: () => settings.grpc,
    tls: () => settings.config.tls,
  }
  // The other servers may remove this server from etcd before its startup has finished.
  const { promise: removed, resolve: onRemoved } = Promise.withResolvers<void>()
  const auditFile = config.auditLog && openAuditLog?.(config.auditLog)
  if (auditFile) started.add(auditFile, (file) => file.close())
  const origin = { datacenter: config.datacenter, server: config.nodeName }
  const audit = auditFile && new AuditLog({ ...origin, write: (line) => auditFile.write(line), clock, metrics })
  if (audit) started.add(audit, (open) => open.close())
  const dependencies: ServerCoreDependencies = { logSink, metrics, clock, random, openStore, audit, signal, onRemoved }

  const ownStore = await openStandaloneStore(options, dependencies, started)
  const network = await startServerNetwork(options, dependencies, started)
  return { options, dependencies, settings, directory, removed, ownStore, network }
}
