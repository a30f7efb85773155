/**
 * Peering tokens, in Consul's format: standard base64 of JSON. Errors never quote a token, which holds a secret.
 */
import { X509Certificate } from 'node:crypto'
import { parseHostPort } from '#base'
import { list, PeeringRemote, string, struct } from '#codec'
import { peeringError } from './errors.ts'

const MAX_TOKEN_CHARACTERS = 256 * 1024
const MAX_ROOTS = 32
export const MAX_SERVER_ADDRESSES = 32
const SERVER_NAME = /^server\.([\w-]{1,64})\.peering\.([a-z0-9-]{1,63}\.consul)$/
const ID = /^[\w-]{1,128}$/

export const PeeringToken = struct('PeeringToken', {
  CA: list(string),
  ManualServerAddresses: list(string),
  ServerAddresses: list(string),
  ServerName: string,
  PeerID: string,
  EstablishmentSecret: string,
  Remote: PeeringRemote,
})
export type PeeringToken = ReturnType<typeof PeeringToken.of>

export function formatPeeringToken(token: PeeringToken): string {
  const json = { ...token, Remote: { ...token.Remote, Locality: null } }
  return Buffer.from(JSON.stringify(json)).toString('base64')
}

/** Splits the SNI of a stream. Both parts are empty if it has another form. */
export function parseServerName(name: string): { readonly datacenter: string; readonly trustDomain: string } {
  const [, datacenter = '', trustDomain = ''] = SERVER_NAME.exec(name) ?? []
  return { datacenter, trustDomain }
}

/** Whether a list has few enough items, each of the form `host:port`. */
export const areServerAddresses = (addresses: readonly string[]): boolean =>
  addresses.length <= MAX_SERVER_ADDRESSES &&
  addresses.every((each) => /^[\w.:[\]-]{1,260}$/.test(each) && (parseHostPort(each)?.port ?? 0) > 0)

const invalid = (problem: string) => peeringError('PEERING_INVALID', { text: `Invalid peering token: ${problem}` })

function decodeToken(text: string): PeeringToken {
  try {
    const token = PeeringToken.fromJson(JSON.parse(Buffer.from(text, 'base64').toString()), 'PeeringToken', {
      unknownKeys: 'skip',
    })
    // Only the first certificate of each PEM text is kept, so that nothing unparsed reaches a proxy.
    return { ...token, CA: (token.CA ?? []).map((pem) => new X509Certificate(pem).toString()) }
  } catch {
    throw invalid('it cannot be decoded. Copy the whole line that "peering generate-token" prints')
  }
}

/** @throws PEERING_INVALID */
export function parsePeeringToken(text: string): PeeringToken {
  if (text.length > MAX_TOKEN_CHARACTERS) throw invalid(`it has more than ${MAX_TOKEN_CHARACTERS} characters`)
  const token = decodeToken(text)
  const lists = [token.ServerAddresses ?? [], token.ManualServerAddresses ?? []]
  if (!token.CA?.length || token.CA.length > MAX_ROOTS) throw invalid(`it must have 1 to ${MAX_ROOTS} CA certificates`)
  if (lists.flat().length === 0 || !lists.every(areServerAddresses))
    throw invalid(`it must have 1 to ${MAX_SERVER_ADDRESSES} server addresses of the form host:port`)
  if (parseServerName(token.ServerName).trustDomain === '') throw invalid('its server name has an unknown form')
  if (!ID.test(token.PeerID) || !ID.test(token.EstablishmentSecret)) throw invalid('it lacks an ID or a secret')
  return token
}
