/**
 * `hanse tls cert create`: creates a certificate for a server, a client agent or the CLI, signed by the CA.
 *
 * A server certificate includes the DNS SAN `server.<datacenter>.<domain>`, which servers verify when they connect to
 * each other.
 *
 * Source: docs/protocol/rpc.md §2.
 */
import { X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { errorMessageOf } from '#base'
import { type CertificateOptions, createCertificate, DEFAULT_CERT_VALIDITY_DAYS } from '#codec'
import { readTextFile } from '../api-flags.ts'
import type { Command, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { type PemPaths, rejectExistingFiles, writeCertificateAndKey } from '../pem-files.ts'
import { validateNameFlag } from './ca-create.ts'

const DATACENTER_DEFAULT = 'dc1'
export const DEFAULT_CERTIFICATE_DOMAIN = 'consul'
/** Upper bound of the sequence number in file names. */
const MAX_NUMBER = 10_000
const KINDS = ['server', 'client', 'cli'] as const
type CertificateKind = (typeof KINDS)[number]

const SERVER_WARNING = `==> WARNING: Server Certificates grants authority to become a
    server and access all state in the cluster including root keys
    and all ACL tokens. Do not distribute them to production hosts
    that are not server nodes. Store them as securely as CA keys.`

/**
 * Returns the certificate kind that -server, -client or -cli selects.
 * @throws ARGUMENTS unless exactly one kind is selected
 */
function kindOf(flags: Flags): CertificateKind {
  const asked = KINDS.filter((kind) => flags.bool(kind))
  const [kind] = asked
  if (kind === undefined || asked.length > 1) {
    throw cliError('ARGUMENTS', { message: 'Please provide either -server, -client, or -cli' })
  }
  if (flags.has('node') && kind !== 'server') {
    throw cliError('ARGUMENTS', { message: 'Cannot create the certificate: -node requires -server' })
  }
  return kind
}

/** Flags for the contents of a certificate, other than its datacenter. */
export const CERTIFICATE_FLAGS = {
  domain: { kind: 'string', value: 'domain', help: `DNS domain (default: ${DEFAULT_CERTIFICATE_DOMAIN})` },
  days: { kind: 'number', value: 'days', help: `Validity period in days (default: ${DEFAULT_CERT_VALIDITY_DAYS})` },
  'additional-dnsname': { kind: 'list', value: 'name', help: 'Additional DNS SAN; repeatable' },
  'additional-ipaddress': {
    kind: 'list',
    value: 'address',
    help: 'Additional IP address SAN; repeatable',
  },
} as const satisfies FlagSpecs

/** The subject of a certificate. */
export interface CertificateSubject {
  readonly kind: CertificateKind
  readonly datacenter: string
  /** A server's node name, or `*` for any server of the datacenter. */
  readonly node: string | undefined
}

/**
 * Returns the common name, SANs, validity period and key usage of a certificate. A CLI certificate has no extended key
 * usage.
 */
export function buildCertificateFields(
  { kind, datacenter, node }: CertificateSubject,
  flags: Flags,
  domain = flags.string('domain') ?? DEFAULT_CERTIFICATE_DOMAIN,
): Omit<CertificateOptions, 'ca'> {
  const name = `${kind}.${datacenter}.${domain}`
  return {
    commonName: name,
    dnsNames: [
      ...(node === undefined ? [] : [`${node}.${name}`]),
      ...flags.list('additional-dnsname'),
      name,
      'localhost',
    ],
    ipAddresses: [...flags.list('additional-ipaddress'), ...(kind === 'cli' ? [] : ['127.0.0.1'])],
    optionalNames: ['localhost', '127.0.0.1'],
    days: flags.number('days') ?? DEFAULT_CERT_VALIDITY_DAYS,
    serverAuth: kind !== 'cli',
    clientAuth: kind !== 'cli',
  }
}

/** Returns the file paths with the lowest unused sequence number. @throws FILE_EXISTS if all numbers are used */
function freePaths(prefix: string): PemPaths {
  for (let number = 0; number < MAX_NUMBER; number++) {
    const paths = { cert: `${prefix}-${number}.pem`, key: `${prefix}-${number}-key.pem` }
    if (!existsSync(paths.cert) && !existsSync(paths.key)) return paths
  }
  throw cliError('FILE_EXISTS', { path: `${prefix}-${MAX_NUMBER - 1}.pem` })
}

/** Reads the CA's certificate or key file. @throws CA_UNREADABLE */
function readCa(path: string): string {
  try {
    return readTextFile(path)
  } catch (error) {
    const reason = errorMessageOf(error instanceof Error ? (error.cause ?? error) : error)
    throw cliError('CA_UNREADABLE', { path, reason }, error)
  }
}

export const command: Command = {
  name: 'tls cert create',
  help: `Creates a certificate and key, signed by a CA from \`hanse tls ca create\`, in the working directory. The files are named
<dc>-<server, client or cli>-<domain>-<number>.pem and …-key.pem. The number is incremented so that no file is overwritten.
The certificate expires no later than the CA.`,
  flags: {
    server: { kind: 'bool', help: 'Create a server certificate' },
    client: { kind: 'bool', help: 'Create a client agent certificate' },
    cli: { kind: 'bool', help: 'Create a CLI certificate' },
    dc: { kind: 'string', value: 'name', help: `Datacenter (default: ${DATACENTER_DEFAULT})` },
    ...CERTIFICATE_FLAGS,
    node: {
      kind: 'string',
      value: 'name',
      help: 'With -server: add the node-specific SAN <node>.server.<dc>.<domain>',
    },
    ca: { kind: 'string', value: 'file', help: 'CA certificate (default: <domain>-agent-ca.pem)' },
    key: { kind: 'string', value: 'file', help: 'CA private key (default: <domain>-agent-ca-key.pem)' },
  },
  async run({ flags, print, warn }) {
    const kind = kindOf(flags)
    const domain = flags.string('domain') ?? DEFAULT_CERTIFICATE_DOMAIN
    const datacenter = flags.string('dc') ?? DATACENTER_DEFAULT
    validateNameFlag('dc', datacenter)
    validateNameFlag('domain', domain)
    const caFile = flags.string('ca') ?? `${domain}-agent-ca.pem`
    const keyFile = flags.string('key') ?? `${domain}-agent-ca-key.pem`
    const ca = { certPem: readCa(caFile), keyPem: readCa(keyFile) }
    const paths = freePaths(`${datacenter}-${kind}-${domain}`)
    rejectExistingFiles(paths)
    const pair = createCertificate({
      ca,
      ...buildCertificateFields({ kind, datacenter, node: flags.string('node') }, flags),
    })
    if (kind === 'server') print(SERVER_WARNING)
    print(`==> Using ${caFile} and ${keyFile}`)
    writeCertificateAndKey(paths, pair)
    print(`==> Saved ${paths.cert}`)
    print(`==> Saved ${paths.key}`)
    const caEnd = new X509Certificate(ca.certPem).validToDate
    if (new X509Certificate(pair.certPem).validToDate >= caEnd)
      warn(
        `The certificate expires with its CA, at ${caEnd.toISOString()}. Replace the CA before then: see docs/reference/rotate-by-hand.md#replace-the-server-ca`,
      )
    return 0
  },
}
