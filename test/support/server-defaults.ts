/**
 * Gives a test server the newest generation of defaults, as a new installation has.
 */
import { appendFileSync } from 'node:fs'
import { NEWEST_DEFAULTS } from '#base'

type Settings = Readonly<Record<string, unknown>>

/** Selects no generation, like an installation from before 0.3.0, whose binaries reject the `defaults` key. */
export const NO_DEFAULTS = ''

/** Tells a running benchmark which generation a server has. A file also works in child processes. */
export function reportDefaults(generation: string): void {
  const file = process.env.HANSE_BENCH_DEFAULTS_FILE
  if (file) appendFileSync(file, `${generation}\n`)
}

/**
 * Adds the generation to a server's settings, unless they name one. The server opts out of ACLs, gossip encryption and
 * mTLS between servers if the settings do not set them up.
 */
export function withDefaults(settings: Settings, defaults: string = NEWEST_DEFAULTS): Settings {
  reportDefaults(String(settings['defaults'] ?? defaults))
  if (defaults === NO_DEFAULTS || 'defaults' in settings) return settings
  const tls: Settings = Object(settings['tls'])
  const hasMtls = 'internal_rpc' in tls || 'verify_outgoing' in Object(tls['defaults'])
  return {
    defaults,
    encrypt: '',
    acl: { enabled: 'acl_datacenter' in settings },
    ...settings,
    tls: hasMtls ? tls : { ...tls, internal_rpc: { verify_incoming: false, verify_outgoing: false } },
  }
}

/** The command that starts a development server without ACLs. */
export const DEV_AGENT = 'hanse agent -dev'
