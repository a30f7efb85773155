/**
 * A reload of the configuration. All that can be refused is worked out first; only then is anything changed, and then all of
 * it. So a reload that fails leaves the server as it was.
 */
import type { DnsServer, HttpServer } from '#api'
import { type Clock, type Logger, type LogSink, messageOf } from '#base'
import { sharedContextOf } from '#net'
import type { RuntimeConfig } from './config/runtime.ts'
import type { ServerCore } from './core/server-core.ts'
import { parseGateway } from './gateway-addresses.ts'
import { dnsSettings, tlsOptions } from './listeners.ts'
import { seedEntries } from './members/catalog-upkeep.ts'
import { reloadable, verificationsEnded } from './reload.ts'
import type { RegisteredServices } from './services/registered-services.ts'
import { type Settings, settingsOf } from './settings.ts'
import type { Watches } from './watches.ts'

export interface ReadConfig {
  readonly config: RuntimeConfig
  readonly warnings: readonly string[]
}

export interface ReloadParts {
  readonly read: () => ReadConfig
  /** What is in force; it gets the new settings. */
  readonly settings: Settings
  readonly core: ServerCore
  readonly local: RegisteredServices
  readonly http: HttpServer
  readonly dns: DnsServer
  readonly watches: Watches
  readonly logSink: LogSink
  readonly clock: Clock
  readonly log: Logger
}

/** Returns the function that reloads. It throws what is wrong with the new configuration, and has changed nothing then. */
export function makeReload(parts: ReloadParts): () => Promise<void> {
  const started = parts.settings.config
  const reload = async () => {
    const { config, warnings } = parts.read()
    const { apply } = reloadable(parts.settings.config, config)
    // Changes that an earlier reload brought may still wait for a restart.
    const { restart } = reloadable(started, config)
    const change = prepare(config, parts)
    for (const warning of warnings) parts.log.warn(warning)
    for (const setting of restart) parts.log.warn('changed, and takes effect at the next start only', { setting })
    for (const setting of verificationsEnded(parts.settings.config, config)) {
      parts.log.warn('this reload turns a verification of certificates off', { setting })
    }
    await change()
    parts.log.info('configuration reloaded', { applied: apply.join(',') || 'nothing' })
  }
  let last: Promise<void> = Promise.resolve()
  return () => {
    // Reloads run one after another: one that waits for the catalog would otherwise put its configuration over a later one.
    last = last.catch(() => undefined).then(reload)
    return last
  }
}

/** Works out everything that a configuration changes. @returns what changes it @throws what is wrong with it */
function prepare(config: RuntimeConfig, parts: ReloadParts): () => Promise<void> {
  const { settings, core, local, http, dns, watches, logSink, clock, log } = parts
  const next = settingsOf(config, clock)
  for (const identity of [next.server, next.https, next.grpc]) if (identity) sharedContextOf(identity)
  const useDefinitions = local.prepareDefinitions(config)
  const useStoreIdentity = core.store.renew()
  const gateways = config.primaryGateways.map(parseGateway)
  const dnsOptions = dnsSettings(config)
  const tls = next.https && tlsOptions(config, next.https)
  return async () => {
    // The files of what users registered come first: a disk that is full or broken may still refuse them.
    await useDefinitions()
    // An open HTTPS port keeps its certificate when the configuration has none: only a restart closes it.
    Object.assign(settings, next, { https: next.https ?? settings.https })
    if (tls) await http.renewTls(tls)
    useStoreIdentity()
    core.tokens.configure(config.acl.tokens)
    core.federation.usePrimaryGateways(gateways)
    logSink.level = config.logLevel
    dns.configure(dnsOptions)
    await watches.replace(config.watches)
    if (!core.leadership.leading) return
    await seedEntries(config, core, logSink).catch((error: unknown) => {
      log.error('configured entries are not in the catalog yet', { error: messageOf(error) })
    })
  }
}
