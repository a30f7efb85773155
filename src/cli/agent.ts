/**
 * `hanse agent`: runs a server or a client agent until a signal or `hanse leave` stops it. SIGHUP reloads the configuration.
 */
import { existsSync } from 'node:fs'
import { flushCompileCache } from 'node:module'
import { dirname, join, resolve, sep } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import type { AuditLogConfig, LoadedConfig, RunningAgent } from '#agent'
import {
  CONSUL_VERSION,
  errorMessageOf,
  HANSE_VERSION,
  type LogLevel,
  LogSink,
  surviveUncaughtErrors,
  systemClock,
  systemRandom,
  waitForAbort,
} from '#base'
import { rateLimitedLogger } from '#net'
import type { Command, CommandContext } from './command.ts'
import { cliError } from './errors.ts'
import { LogFile, logFilePath } from './log-file.ts'
import { createLogWriter } from './log-output.ts'
import { writePidFile } from './pid-file.ts'
import { ReadinessReporter } from './readiness.ts'
import { isCausedByAbort, wasInterrupted } from './signals.ts'
import { Syslog } from './syslog.ts'
import { checkUpgrade } from './upgrade-check.ts'

/** Runs an operation on a file named in the configuration. @throws FILE_UNWRITABLE if the operation fails */
function withFile<T>(path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/** Runs an agent until it stops. @returns the reason if a failure stopped it */
async function serve(
  { config, files }: LoadedConfig,
  logSink: LogSink,
  readiness: ReadinessReporter,
  { args, print, warn, signal, stdout }: CommandContext,
  onRunning: (agent: RunningAgent) => void,
): Promise<string | undefined> {
  const { watchFiles: followFiles, loadConfig, startAgent } = await import('#agent')
  const log = logSink.logger('agent')
  const failures = rateLimitedLogger(log)
  surviveUncaughtErrors((what, thrown) => failures.error(what, { error: errorMessageOf(thrown) }), { holdsData: true })
  let running: RunningAgent | undefined
  let isReloadDue = false
  const reload = () => {
    if (running === undefined) log.info('configuration reload deferred until startup completes')
    isReloadDue = running === undefined
    running
      ?.reload()
      .catch((error: unknown) =>
        log.error('reload failed, keeping the previous configuration', { error: errorMessageOf(error) }),
      )
  }
  // Install the SIGHUP handler before starting the server. Startup can be slow, and the configuration files may change
  // before startup completes.
  process.on('SIGHUP', reload)
  const emptied = (paths: readonly string[]) =>
    log.warn('automatic reload paused because a file became empty; use SIGHUP or `hanse reload` to load it anyway', {
      files: paths.join(','),
    })
  const fileWatch = config.autoReload ? followFiles(files, systemClock, { changed: reload, emptied }) : undefined
  const load = () => loadConfig({ args })
  const endReloads = () => {
    process.off('SIGHUP', reload)
    fileWatch?.cancel()
  }
  print(`==> Starting Hanse agent ${HANSE_VERSION} (Consul ${CONSUL_VERSION})`)
  const openAuditLog = ({ file, rotation }: AuditLogConfig) =>
    file === '-'
      ? { write: createLogWriter(stdout), close() {} }
      : withFile(file, () => new LogFile(file, rotation, systemClock))
  const started = startAgent(
    { config, reloadConfig: () => fileWatch?.read(load) ?? load() },
    { logSink, clock: systemClock, random: systemRandom, signal, openAuditLog },
  )
  // Do not report a failure if startup is interrupted, for example while it waits for the datacenter's other servers.
  const agent = await started.catch((error: unknown) => {
    endReloads()
    if (isCausedByAbort(error, signal)) return undefined
    throw error
  })
  if (agent === undefined) return undefined
  // Write the V8 compile cache now instead of at exit. Another agent that starts while this agent runs (as in
  // `hanse up`) can then use the cache, which halves its startup time and saves 45 MB of compiler memory.
  flushCompileCache()
  running = agent
  onRunning(agent)
  if (isReloadDue) reload()
  const dumpMetrics = () => warn(agent.metrics())
  process.on('SIGUSR1', dumpMetrics)
  const primary = agent.primary()
  print(`         Datacenter: '${config.datacenter}'${primary === undefined ? '' : ` (primary: '${primary}')`}`)
  print(`          Node name: '${config.nodeName}'`)
  if (!config.server) print('             Server: false')
  print(`        Client Addr: HTTP ${agent.ports.http.join(' ')} DNS ${agent.ports.dns.join(' ')}`)
  print(`       Cluster Addr: ${agent.clusterAddress}`)
  print(`  Gossip Encryption: ${agent.lan.encrypted}`)
  readiness.serving(agent.lan, config.startJoin.length + config.retryJoin.length > 0)
  await Promise.race([agent.stopped, waitForAbort(signal)])
  endReloads()
  process.off('SIGUSR1', dumpMetrics)
  const leaves = signal.aborted && (wasInterrupted(signal) ? config.leaveOnInterrupt : config.leaveOnTerminate)
  if (signal.aborted) log.info(`${errorMessageOf(signal.reason)}: ${leaves ? 'leaving' : 'stopping'}`)
  if (leaves) await agent.leave()
  else await agent.shutdown()
  const failure = await agent.stopped
  log.info('stopped')
  return failure
}

export const command: Command = {
  name: 'agent',
  usage: '[configuration flags]',
  help: `Runs a server (with -server), or else a client agent. Settings come from -config-file and -config-dir (JSON or HCL) and from flags; see docs/reference/configuration.md.
\`hanse init\` writes the recommended settings for a new server; see docs/reference/switches.md.
SIGTERM and SIGINT stop the agent. A server first hands its proxies over to the other servers. After SIGINT, a client agent first leaves the datacenter, which deregisters its node.
SIGHUP reloads the reloadable settings, and SIGUSR1 dumps all metrics to standard error.`,
  flags: {},
  rawArgs: true,
  run: (context) => runAgent(context),
}

/** Runs an agent with the flags in `context.args`. @returns the exit status */
export async function runAgent(context: CommandContext, onRunning = (_agent: RunningAgent) => {}): Promise<number> {
  const { args, warn, stdout } = context
  // bin/hanse sizes this thread's young generation. The flag would also override the smaller sizes of worker threads.
  setFlagsFromString('--max-semi-space-size=0')
  const toOutput = createLogWriter(stdout)
  const { loadConfig, openDataDirectory } = await import('#agent')
  const loaded = loadConfig({ args })
  const { config, warnings } = loaded
  const { logRotation, pidFile } = config
  const logFile = logFilePath(config.logFile)
  for (const warning of warnings) warn(`==> WARNING: ${warning}`)
  // Creating the data directory also creates its parents, and the PID file or the log file may be in any of them.
  const isOnDataPath = (path: string) =>
    path !== '' &&
    join(resolve(config.dataDir), sep).startsWith(join(resolve(dirname(path)), sep)) &&
    !existsSync(dirname(path))
  if (config.dataDir !== '' && [pidFile, logFile].some(isOnDataPath)) openDataDirectory(config.dataDir)
  const file = logFile === '' ? undefined : withFile(logFile, () => new LogFile(logFile, logRotation, systemClock))
  const onSyslogFailure = (error: string) => logSink.logger('agent').warn('failed to write to syslog', { error })
  const syslog =
    config.syslogFacility === undefined ? undefined : new Syslog(config.syslogFacility, systemClock, onSyslogFailure)
  // A unit that relies on syslog may discard standard error.
  for (const warning of warnings) syslog?.write(warning, 'warn')
  const toFileAndSyslog = (line: string, level: LogLevel) => {
    file?.write(line)
    syslog?.write(line, level)
  }
  // The console gets a fatal error on standard error instead.
  const fatal = new LogSink({ level: 'error', json: config.logJson, write: toFileAndSyslog }).logger('agent')
  const logSink: LogSink = new LogSink({
    level: config.logLevel,
    json: config.logJson,
    write: (line, level) => {
      toOutput(line)
      toFileAndSyslog(line, level)
    },
  })
  let pid: ReturnType<typeof writePidFile> | undefined
  const readiness = new ReadinessReporter(systemClock, logSink.logger('agent'))
  try {
    for (const warning of await checkUpgrade(config)) logSink.logger('agent').warn(warning)
    if (pidFile !== '') pid = withFile(pidFile, () => writePidFile(pidFile))
    const failure = await serve(loaded, logSink, readiness, context, onRunning)
    pid?.remove()
    if (failure === undefined) return 0
    fatal.error(failure)
    warn(`==> ${failure}`)
    return 1
  } catch (error) {
    pid?.restore()
    fatal.error(errorMessageOf(error))
    throw error
  } finally {
    readiness.cancel()
    syslog?.close()
    file?.close()
  }
}
