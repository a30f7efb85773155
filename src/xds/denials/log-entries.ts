/**
 * Decodes the messages of Envoy's gRPC access log. Only the fields that identify a call are read; paths, headers and
 * metadata are skipped.
 *
 * Source: Envoy's als.proto (StreamAccessLogsMessage) and data/accesslog/v3/accesslog.proto.
 */
import { BinaryReader, WireType } from '@bufbuild/protobuf/wire'
import { JWT_FILTER_NAME } from '../resources/authorization/json-web-tokens.ts'
import { NO_KEYS_MESSAGE } from '../resources/authorization/token-checks.ts'
import { PASSTHROUGH_CLUSTER } from '../resources/values.ts'

/** Maximum entries in one message. Envoy sends a message once it has buffered 16 kB, which is about 100 entries. */
export const MAX_LOG_ENTRIES_PER_MESSAGE = 1_000
/** Strings are truncated to this length, which exceeds any valid SPIFFE ID, subject or address. */
const MAX_TEXT_BYTES = 1_024

/** The name of the cluster and of the route by which a sidecar serves plaintext (plaintext.ts). */
export const PLAINTEXT_NAME = 'plaintext'
/** Replaces that cluster for an HTTP port, and names its internal listener (plaintext-http.ts). */
export const PLAINTEXT_HTTP_NAME = 'plaintext:http'
/** The custom tag of the entries that an auditing sidecar logs for connections that leave the mesh. */
export const EGRESS_TAG = 'egress'
/** The custom tag of the entries that a sidecar logs for every call of a cluster peer. */
export const PEER_CALL_TAG = 'peer_call'
/** Substring of the TLS failure reason when Envoy rejects the client's certificate. */
export const CLIENT_CERT_FAILURE_TEXT = 'CERTIFICATE_VERIFY_FAILED'
/** The values `TcpPeriodic` and `DownstreamPeriodic` of AccessLogType. */
const PERIODIC_TYPES = [2, 5]
const CONNECTION_REFUSED = /connection.refused/i

/** An inbound connection without mTLS. */
export interface PlaintextConnection {
  readonly source: string
  readonly port: number
  /** False if the entry only says that the connection is still open. */
  readonly isNew: boolean
  readonly isRefused: boolean
}

/** One request or connection that may have been denied. Missing fields are empty strings. */
export interface AccessLogEntry {
  readonly isHttp: boolean
  /** The first URI SAN of the certificate that the proxy presented. */
  readonly localUri: string
  /** The first URI SAN of the client's certificate. The value is unverified if the handshake failed. */
  readonly peerUri: string
  readonly peerIssuer: string
  /** The response code details of a request, or the termination details of a connection. */
  readonly details: string
  /** Why the TLS handshake failed. */
  readonly tlsFailure: string
  /** The IP address that the client dialed. */
  readonly destination: string
  readonly destinationPort: number
  /** Whether the destination answered the proxy's SYN with a reset. */
  readonly isConnectRefused?: true
  /** Whether the proxy had no keys to verify the request's JWT. */
  readonly lacksKeys?: true
  readonly plaintext?: PlaintextConnection
  /** The unverified TLS server name that the client sent. */
  readonly serverName: string
  /** Whether the proxy dialed the original destination. */
  readonly isPassthrough: boolean
  /** Set if the entry has PEER_CALL_TAG. `status` is 0 for a connection, or a request without a response. */
  readonly peerCall?: { readonly status: number }
  /** Set if the entry has EGRESS_TAG. `isNew` is false if the connection was logged before. */
  readonly egress?: { readonly isBlocked: boolean; readonly isNew: boolean }
}

/**
 * Only outbound listeners log connections without a presented or rejected certificate. Their entries can have another
 * TLS failure, because the TLS inspector reports one for a client that speaks plaintext.
 */
export const isOutboundConnection = ({ isHttp, localUri, tlsFailure }: AccessLogEntry): boolean =>
  !isHttp && localUri === '' && !tlsFailure.includes(CLIENT_CERT_FAILURE_TEXT)

/** Calls `visit` for each length-delimited field of a message. */
function eachField(message: Uint8Array | undefined, visit: (number: number, bytes: Uint8Array) => void): void {
  if (!message) return
  const reader = new BinaryReader(message)
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag()
    if (type === WireType.LengthDelimited) visit(number, reader.bytes())
    else if (type === WireType.StartGroup) throw new Error(`field ${number} is a group`)
    else reader.skip(type, number)
  }
}

/** Returns the first value of each length-delimited field, by field number. No field above 31 is needed. */
function fieldsOf(message: Uint8Array | undefined): readonly (Uint8Array | undefined)[] {
  const fields: (Uint8Array | undefined)[] = []
  eachField(message, (number, bytes) => {
    if (number < 32) fields[number] ??= bytes
  })
  return fields
}

const text = (bytes: Uint8Array | undefined): string =>
  bytes ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8', 0, MAX_TEXT_BYTES) : ''

/** Reads a numeric field. Call it after fieldsOf(), which rejects groups. */
function numberOf(field: number, message: Uint8Array = new Uint8Array()): number {
  const reader = new BinaryReader(message)
  while (reader.pos < reader.len) {
    const [number, type] = reader.tag()
    if (number === field && type === WireType.Varint) return reader.uint32()
    reader.skip(type, number)
  }
  return 0
}

/** Searches only the JWT filter's metadata, because other filters record what the caller has sent. */
function lacksKeys(metadata: Uint8Array | undefined): boolean {
  let isFound = false
  eachField(metadata, (_, entry) => {
    const { 1: filter, 2: values } = fieldsOf(entry)
    if (values && text(filter) === JWT_FILTER_NAME) isFound ||= Buffer.from(values).includes(NO_KEYS_MESSAGE)
  })
  return isFound
}

function statusOf(response: Uint8Array | undefined): number {
  const { 1: code } = fieldsOf(response)
  return fieldsOf(code) && numberOf(1, code)
}

function readEntry(bytes: Uint8Array, isHttp: boolean): AccessLogEntry {
  const { 1: commonProperties, 4: response } = fieldsOf(bytes)
  const {
    3: localAddress,
    4: tls,
    15: cluster,
    17: metadata,
    18: upstreamFailure,
    19: route,
    20: remoteAddress,
    22: tag,
    25: termination,
    28: tlsFailure,
  } = fieldsOf(commonProperties)
  const { 3: serverName, 4: localCertificate, 5: peerCertificate } = fieldsOf(tls)
  const { 1: peerSan, 3: peerIssuer } = fieldsOf(peerCertificate)
  const destination = text(fieldsOf(fieldsOf(localAddress)[1])[2])
  const port = numberOf(3, fieldsOf(localAddress)[1])
  const { 1: tagName, 2: tagValue } = fieldsOf(tag)
  const isNew = () => !PERIODIC_TYPES.includes(numberOf(33, commonProperties))
  const egress = text(tagName) === EGRESS_TAG && { isBlocked: text(tagValue) === 'blocked', isNew: isNew() }
  const isRefused = text(tagName) === PLAINTEXT_NAME
  const plaintext = !tls &&
    (isRefused || [PLAINTEXT_NAME, PLAINTEXT_HTTP_NAME].includes(text(isHttp ? route : cluster))) && {
      source: text(fieldsOf(fieldsOf(remoteAddress)[1])[2]),
      port,
      isRefused,
      isNew: isNew(),
    }
  return {
    isHttp,
    localUri: text(fieldsOf(fieldsOf(localCertificate)[1])[1]),
    peerUri: text(fieldsOf(peerSan)[1]),
    peerIssuer: text(peerIssuer),
    details: text(isHttp ? fieldsOf(response)[6] : termination),
    tlsFailure: text(tlsFailure),
    destination,
    destinationPort: port,
    serverName: text(serverName),
    isPassthrough: text(cluster) === PASSTHROUGH_CLUSTER,
    ...(egress && { egress }),
    ...(text(tagName) === PEER_CALL_TAG && { peerCall: { status: isHttp ? statusOf(response) : 0 } }),
    ...(CONNECTION_REFUSED.test(text(upstreamFailure)) && { isConnectRefused: true }),
    ...(lacksKeys(metadata) && { lacksKeys: true }),
    ...(plaintext && { plaintext }),
  }
}

/**
 * Decodes the entries of a StreamAccessLogsMessage.
 *
 * @throws Error if the bytes are malformed, or hold too many entries
 */
export function decodeAccessLogEntries(bytes: Uint8Array): readonly AccessLogEntry[] {
  const { 2: http, 3: tcp } = fieldsOf(bytes)
  const entries: AccessLogEntry[] = []
  eachField(http ?? tcp, (number, entry) => {
    if (number !== 1) return
    if (entries.length === MAX_LOG_ENTRIES_PER_MESSAGE)
      throw new Error(`the message has more than ${MAX_LOG_ENTRIES_PER_MESSAGE} entries`)
    entries.push(readEntry(entry, http !== undefined))
  })
  return entries
}
