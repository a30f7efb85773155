/**
 * `hanse agent`: runs a server until a signal or `hanse leave` ends it. SIGHUP reloads.
 */
import { flushCompileCache } from 'node:module'
import type { Agent, LoadedConfig } from '#agent'
import {
  aborted,
  CONSUL_VERSION,
  HANSE_VERSION,
  LogSink,
  messageOf,
  outliveFailures,
  systemClock,
  systemRandom,
} from '#base'
import { limitedLogger } from '#net'
import type { Command, CommandContext } from './command.ts'
import { cliError } from './errors.ts'
import { LogFile } from './log-file.ts'
import { logOutput } from './log-output.ts'
import { writePidFile } from './pid-file.ts'
import { isInterruption } from './signals.ts'

/** Does something with a file that the configuration names. @throws FILE_UNWRITABLE */
function withFile<T>(path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: messageOf(error) }, error)
  }
}

/** Runs a server to its end. @returns the exit status */
async function serve(
  { config, files }: LoadedConfig,
  logSink: LogSink,
  { args, print, warn, signal }: CommandContext,
): Promise<number> {
  const { followFiles, loadConfig, startAgent } = await import('#agent')
  const log = logSink.logger('agent')
  const failures = limitedLogger(log)
  outliveFailures((what, thrown) => failures.error(what, { error: messageOf(thrown) }), { holdsData: true })
  let running: Agent | undefined
  let isReloadDue = false
  const reload = () => {
    if (running === undefined) log.info('the configuration is read again as soon as the start is done')
    isReloadDue = running === undefined
    running
      ?.reload()
      .catch((error: unknown) => log.error('reload failed, the old configuration stays', { error: messageOf(error) }))
  }
  // Before the start, which may take long: the files that were read may have changed when it is done.
  process.on('SIGHUP', reload)
  const emptied = (paths: readonly string[]) =>
    log.warn('no automatic reload while a file that had content is empty; SIGHUP or `hanse reload` takes it as it is', {
      files: paths.join(','),
    })
  const following = config.autoReload ? followFiles(files, systemClock, { changed: reload, emptied }) : undefined
  const load = () => loadConfig({ args })
  const endReloads = () => {
    process.off('SIGHUP', reload)
    following?.cancel()
  }
  print(`==> Starting Hanse agent ${HANSE_VERSION} (Consul ${CONSUL_VERSION})`)
  const started = startAgent(
    { config, reloadConfig: () => following?.read(load) ?? load() },
    { logSink, clock: systemClock, random: systemRandom, signal },
  )
  // Stopped while it waits for the other servers of its datacenter: that is no failure.
  const agent = await started.catch((error: unknown) => {
    endReloads()
    if (isInterruption(error, signal)) return undefined
    throw error
  })
  if (agent === undefined) return 0
  // Compiled code goes to disk now, not at the end of the process: who starts next (the second datacenter of `hanse up`)
  // finds it, starts in half the time, and does without the compiler's 45 MB.
  flushCompileCache()
  running = agent
  if (isReloadDue) reload()
  const tellMetrics = () => warn(agent.metrics())
  process.on('SIGUSR1', tellMetrics)
  print(`         Datacenter: '${config.datacenter}' (primary: '${config.primaryDatacenter}')`)
  print(`          Node name: '${config.nodeName}'`)
  print(`        Client Addr: HTTP ${agent.ports.http.join(' ')} DNS ${agent.ports.dns.join(' ')}`)
  print(`       Cluster Addr: ${agent.core.rpcAddress}`)
  print(`  Gossip Encryption: ${agent.core.gossip.lan.encrypted}`)
  await Promise.race([agent.stopped, aborted(signal)])
  endReloads()
  process.off('SIGUSR1', tellMetrics)
  if (signal.aborted) log.info(`${messageOf(signal.reason)}: ${config.leaveOnTerminate ? 'leaving' : 'stopping'}`)
  if (signal.aborted && config.leaveOnTerminate) await agent.leave()
  else await agent.shutdown()
  const failure = await agent.stopped
  log.info('stopped')
  if (failure !== undefined) warn(`==> ${failure}`)
  return failure === undefined ? 0 : 1
}

export const command: Command = {
  name: 'agent',
  usage: '[flags of the configuration]',
  help: `Runs a server of a datacenter. Its settings come from -config-file and -config-dir (JSON or HCL) and from flags; see
docs/configuration.md. SIGTERM and SIGINT stop it, SIGHUP reloads what can be reloaded, SIGUSR1 writes all metrics to
standard error.`,
  flags: {},
  rawArgs: true,
  async run(context) {
    const { args, warn, stdout } = context
    const toOutput = logOutput(stdout)
    const { loadConfig } = await import('#agent')
    const loaded = loadConfig({ args })
    const { config, warnings } = loaded
    const { logFile, logRotation, pidFile } = config
    for (const warning of warnings) warn(`==> WARNING: ${warning}`)
    const file = logFile === '' ? undefined : withFile(logFile, () => new LogFile(logFile, logRotation, systemClock))
    const logSink = new LogSink({
      level: config.logLevel,
      json: config.logJson,
      write: (line) => {
        toOutput(line)
        file?.write(line)
      },
    })
    const pid = pidFile === '' ? undefined : withFile(pidFile, () => writePidFile(pidFile))
    try {
      const status = await serve(loaded, logSink, context)
      pid?.remove()
      return status
    } catch (error) {
      pid?.takeBack()
      throw error
    } finally {
      file?.close()
    }
  },
}
