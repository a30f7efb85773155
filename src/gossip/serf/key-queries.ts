/**
 * Keyring operations over Serf queries: every member installs, uses, removes or lists keys and reports the result.
 *
 * Source: docs/protocol/gossip.md §12.
 */
import { decode } from '#codec'
import type { KeyringResult } from '../api.ts'
import type { Keyring, KeyringChangeResult } from '../wire/keyring.ts'
import type { SerfQueryReply } from './queries.ts'
import { encodeSerfMessage, KeyRequest, KeyResponse, SERF_MESSAGE_TYPE } from './serf-messages.ts'

/** The keyring operations, named as in Serf's internal queries. */
export type KeyOperation = 'install-key' | 'use-key' | 'remove-key' | 'list-keys'

const TEXT_NO_KEYRING = 'No keyring to modify (encryption not enabled)'
const TEXT_EMPTY_KEYRING = 'Keyring is empty (encryption not enabled)'

export const isKeyOperation = (name: string): name is KeyOperation =>
  name === 'install-key' || name === 'use-key' || name === 'remove-key' || name === 'list-keys'

export function encodeKeyRequest(key: Buffer): Buffer {
  return encodeSerfMessage(SERF_MESSAGE_TYPE.keyRequest, KeyRequest, { Key: key })
}

const encodeResponse = (response: KeyResponse): Buffer =>
  encodeSerfMessage(SERF_MESSAGE_TYPE.keyResponse, KeyResponse, response)

function change(keyring: Keyring, operation: KeyOperation, key: Buffer): KeyringChangeResult {
  if (operation === 'install-key') return keyring.install(key)
  if (operation === 'use-key') return keyring.use(key)
  return keyring.remove(key)
}

/** Encodes the key list, primary key first, truncated until the response fits. */
function listResponse(keyring: Keyring | undefined, fits: (response: Buffer) => boolean): Buffer {
  if (!keyring) return encodeResponse({ Result: false, Message: TEXT_EMPTY_KEYRING, Keys: null, PrimaryKey: '' })
  const keys = keyring.keys.map((key) => key.base64)
  for (let shown = keys.length; shown > 0; shown--) {
    const Message =
      shown === keys.length ? '' : `truncated key list response, showing first ${shown} of ${keys.length} keys`
    const Keys = keys.slice(0, shown)
    const response = encodeResponse({ Result: true, Message, Keys, PrimaryKey: keyring.primary.base64 })
    if (fits(response)) return response
  }
  return encodeResponse({ Result: false, Message: 'key list response does not fit', Keys: null, PrimaryKey: '' })
}

/**
 * Applies a key query to the keyring and returns the encoded response.
 *
 * @param onChange - called when the keyring has changed, so that the keyring can be saved
 */
export function handleKeyQuery(
  operation: KeyOperation,
  payload: Buffer,
  keyring: Keyring | undefined,
  dependencies: { fits: (response: Buffer) => boolean; onChange: () => void },
): Buffer {
  if (operation === 'list-keys') return listResponse(keyring, dependencies.fits)
  const failed = (Message: string) => encodeResponse({ Result: false, Message, Keys: null, PrimaryKey: '' })
  if (!keyring) return failed(TEXT_NO_KEYRING)
  if (payload[0] !== SERF_MESSAGE_TYPE.keyRequest) return failed('not a key request')
  let key: Buffer
  try {
    key = decode(KeyRequest, payload.subarray(1)).Key ?? Buffer.alloc(0)
  } catch {
    return failed('not a key request')
  }
  const result = change(keyring, operation, key)
  if (!result.ok) return failed(result.error)
  dependencies.onChange()
  return encodeResponse({ Result: true, Message: '', Keys: null, PrimaryKey: '' })
}

function decodeResponse(payload: Buffer): KeyResponse | undefined {
  if (payload[0] !== SERF_MESSAGE_TYPE.keyResponse) return undefined
  try {
    return decode(KeyResponse, payload.subarray(1))
  } catch {
    return undefined
  }
}

export function summarizeKeyResponses(responses: readonly SerfQueryReply[], numNodes: number): KeyringResult {
  const messages: Record<string, string> = {}
  const keys: Record<string, number> = {}
  const primaryKeys: Record<string, number> = {}
  let succeeded = 0
  for (const { from, payload } of responses) {
    const response = decodeResponse(payload)
    if (!response) {
      messages[from] = 'Failed to decode the response'
      continue
    }
    if (response.Result) succeeded++
    if (response.Message !== '') messages[from] = response.Message
    for (const key of new Set(response.Keys)) keys[key] = (keys[key] ?? 0) + 1
    if (response.PrimaryKey !== '') primaryKeys[response.PrimaryKey] = (primaryKeys[response.PrimaryKey] ?? 0) + 1
  }
  const result = { messages, keys, primaryKeys, numNodes, numResponses: responses.length }
  return succeeded < numNodes ? { ...result, error: `${succeeded}/${numNodes} nodes reported success` } : result
}
