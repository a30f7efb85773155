/**
 * The text form of an invitation: `hanse-invite-1.<JSON in base64url>.<checksum>`. Pure.
 *
 * The checksum detects copying mistakes. It does not authenticate anything: the primary checks the secret, and the
 * joining datacenter checks the pinned CA.
 */
import { hash } from 'node:crypto'
import { parseHostPort } from '#base'
import { joinError } from './errors.ts'

/**
 * Placeholder for the primary's name. A datacenter that is configured only with `federation.invitation_file` uses the
 * placeholder until the invitation is redeemed.
 */
export const PLACEHOLDER_PRIMARY_NAME = 'pending-invitation'
export const MAX_INVITATION_CHARACTERS = 8192
export const MAX_INVITATION_GATEWAYS = 16

const PREFIX = 'hanse-invite-'
const VERSION = '1'
/** The version that 0.6.0 writes for an outbound-only datacenter, and so must be read. */
const OUTBOUND_ONLY_VERSION = '2'
const CHECKSUM_CHARACTERS = 8
/** The latest time that a Date can hold. */
const MAX_TIME_MS = 8.64e15

/** The contents of an invitation. `secret` must not be logged. */
export interface Invitation {
  readonly primary: string
  /** The invited datacenter. */
  readonly datacenter: string
  /** The WAN addresses of the primary's mesh gateways, or of its servers if `direct` is set, as "host:port". */
  readonly gateways: readonly string[]
  /** Set if the federation uses no gateways. */
  readonly direct?: true
  /** Set if the invited datacenter accepts no connections from the others. */
  readonly outboundOnly?: true
  /** Set if a controller has created the invitation. It then serves only for a datacenter's first join. */
  readonly declared?: true
  /** The ID of the server CA that the primary must present. */
  readonly caId: string
  readonly id: string
  readonly secret: string
  readonly expiresAtMs: number
  /** Whether the federation uses ACLs. */
  readonly acls: boolean
  /** Whether the federation encrypts gossip. */
  readonly encrypted: boolean
  readonly domain: string
  /** The shorthand, without which the `federation join` of 0.6.0 would give a new member its oldest behavior. */
  readonly defaults?: string
}

const matches = (pattern: RegExp) => (value: unknown) => typeof value === 'string' && pattern.test(value)
const isBoolean = (value: unknown) => typeof value === 'boolean'
const isAddress = (value: unknown) => matches(/^[\w.:[\]-]{3,300}$/)(value) && !!parseHostPort(String(value))?.port

/** Whether a name is valid for the `datacenter` setting. */
export const isValidDatacenterName = matches(/^[a-z0-9_-]{1,64}$/)

const FIELDS: Readonly<Record<keyof Invitation, (value: unknown) => boolean>> = {
  primary: isValidDatacenterName,
  datacenter: isValidDatacenterName,
  gateways: (value) =>
    Array.isArray(value) && value.length > 0 && value.length <= MAX_INVITATION_GATEWAYS && value.every(isAddress),
  direct: (value) => value === undefined || value === true,
  outboundOnly: (value) => value === undefined || value === true,
  declared: (value) => value === undefined || value === true,
  caId: matches(/^[0-9a-f]{64}$/),
  id: matches(/^[\w-]{1,64}$/),
  secret: matches(/^[\w-]{1,128}$/),
  expiresAtMs: (value) => Number.isSafeInteger(value) && Number(value) > 0 && Number(value) <= MAX_TIME_MS,
  acls: isBoolean,
  encrypted: isBoolean,
  domain: matches(/^[a-z0-9_][a-z0-9_.-]{0,252}$/),
  defaults: (value) => value === undefined || matches(/^\d{1,3}\.\d{1,3}$/)(value),
}

const checksumOf = (payload: string) => hash('sha256', payload, 'hex').slice(0, CHECKSUM_CHARACTERS)

/** Returns the invitation as one line. */
export function renderInvitation(invitation: Invitation): string {
  const payload = Buffer.from(JSON.stringify(invitation)).toString('base64url')
  return `${PREFIX}${VERSION}.${payload}.${checksumOf(payload)}`
}

/**
 * Parses an invitation. White space is ignored, because terminals and mail programs wrap long lines.
 *
 * @param source - the file name for error messages
 * @throws INVITATION_INVALID; the message never contains a part of the text
 */
export function parseInvitation(text: string, source: string): Invitation {
  const invalid = (reason: string) => joinError('INVITATION_INVALID', { source, reason })
  if (text.length > MAX_INVITATION_CHARACTERS) throw invalid(`it has more than ${MAX_INVITATION_CHARACTERS} characters`)
  const line = text.replace(/\s+/g, '')
  if (line === '') throw invalid('it is empty')
  if (!line.startsWith(PREFIX)) throw invalid(`it does not begin with "${PREFIX}"`)
  const [version, payload = '', checksum, ...rest] = line.slice(PREFIX.length).split('.')
  if (checksum !== checksumOf(payload) || rest.length > 0) {
    throw invalid('it is truncated or altered (checksum mismatch)')
  }
  if (version !== VERSION && version !== OUTBOUND_ONLY_VERSION)
    throw invalid('this release of Hanse does not support its format version')
  const parsed = jsonObjectIn(payload)
  const fields = Object.entries(FIELDS).map(([name, isValid]) => {
    const value: unknown = Reflect.get(parsed, name)
    if (!isValid(value)) throw invalid(`its field "${name}" is missing or invalid`)
    return [name, value]
  })
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined)) as Invitation
}

function jsonObjectIn(payload: string): object {
  try {
    return Object(JSON.parse(Buffer.from(payload, 'base64url').toString()))
  } catch {
    return {}
  }
}
