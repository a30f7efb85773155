/**
 * The settings with which an ingress or API gateway determines a client's address.
 *
 * They are `Meta` keys instead of fields, so that Consul servers store and replicate them intact.
 * In Kubernetes, they are annotations with the same keys.
 */
import { isIP } from 'node:net'
import { isCidr } from '#base'

const TRUSTED_PROXIES = 'hanse/trusted-proxies'
const PROXY_PROTOCOL = 'hanse/proxy-protocol'
const PROXY_PROTOCOL_MODES = ['none', 'optional', 'required'] as const
const MAX_HOPS = 10
/** Consul's limit for a `Meta` value. */
const MAX_VALUE_CHARACTERS = 512

type Meta = Readonly<Record<string, string>>

/** The proxies in front of a gateway whose forwarding headers it trusts: their number, their CIDRs, or any peer. */
export type TrustedProxies = number | readonly string[] | 'all'

/** How a gateway determines a client's address. */
export interface ClientAddressSettings {
  /** Undefined if it is not configured. */
  readonly TrustedProxies: TrustedProxies | undefined
  readonly ProxyProtocol: (typeof PROXY_PROTOCOL_MODES)[number]
}

function parseTrustedProxies(text: string): TrustedProxies | undefined {
  if (text.length > MAX_VALUE_CHARACTERS) return undefined
  if (text === 'all') return text
  if (text === 'none') return 0
  if (/^\d+$/.test(text)) return Number(text) <= MAX_HOPS ? Number(text) : undefined
  const items = text.split(',').map((item) => item.trim())
  const cidrs = items.map((item) => (isIP(item) ? `${item}/${isIP(item) === 6 ? 128 : 32}` : item))
  // A CIDR range in Envoy has no IPv6 zone.
  return cidrs.every(isCidr) && !text.includes('%') ? cidrs : undefined
}

const parseProxyProtocol = (text: string | undefined) => PROXY_PROTOCOL_MODES.find((mode) => mode === text)

const KEYS = [
  { key: PROXY_PROTOCOL, parse: parseProxyProtocol, expected: '"none", "optional" or "required"' },
  {
    key: TRUSTED_PROXIES,
    parse: parseTrustedProxies,
    expected: `"none", "all", a number of proxies up to ${MAX_HOPS}, or comma-separated CIDRs of at most ${MAX_VALUE_CHARACTERS} characters`,
  },
]

/** Selects the settings from `Meta` or annotations. An invalid value becomes "none", which trusts nothing. */
export function selectClientAddressMeta(source: Meta | null | undefined): { meta: Meta; problems: readonly string[] } {
  const meta: Record<string, string> = {}
  const problems: string[] = []
  for (const { key, parse, expected } of KEYS) {
    const value = source?.[key]
    if (value === undefined) continue
    const isValid = parse(value) !== undefined
    meta[key] = isValid ? value : 'none'
    if (!isValid) problems.push(`"${key}" is ${JSON.stringify(value.slice(0, 80))}, but must be ${expected}`)
  }
  return { meta, problems }
}

/** Parses a gateway's settings. A Consul primary stores any value, so a stored value can have problems. */
export function readClientAddressSettings(source: Meta | null | undefined) {
  const { meta, problems } = selectClientAddressMeta(source)
  const settings: ClientAddressSettings = {
    TrustedProxies: parseTrustedProxies(meta[TRUSTED_PROXIES] ?? ''),
    ProxyProtocol: parseProxyProtocol(meta[PROXY_PROTOCOL]) ?? 'none',
  }
  return { settings, problems }
}
