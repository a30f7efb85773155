/**
 * The files of one datacenter: certificates and the configuration of its server, as an operator would write them.
 *
 * A secondary gets nothing but the federation secret of the primary.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { systemClock, systemRandom } from '#base'
import {
  certificateFacts,
  certificatesFromPem,
  createCertificate,
  createCertificateAuthority,
  type PemPair,
} from '#codec'
import { type FederationSecret, federationSettings } from '#federation'
import { type DatacenterPlan, type Safeguards, type ServerPlan, serversOf } from './plan.ts'

const CA_DAYS = 1825
const CERTIFICATE_DAYS = 365
/** A certificate that ends sooner than this is made anew when the federation is resumed. */
const RENEWAL_DAYS = 90
const DAY_MS = 86_400_000
const DOMAIN = 'consul'
const environment = { clock: systemClock, random: systemRandom }

/** Paths of what a datacenter's directory holds. */
export function filesOf({ directory }: Pick<DatacenterPlan, 'directory'>) {
  return {
    caCert: join(directory, 'ca.pem'),
    caKey: join(directory, 'ca-key.pem'),
    cert: join(directory, 'server.pem'),
    key: join(directory, 'server-key.pem'),
    secret: join(directory, 'federation-secret.yaml'),
    /** Exists while the verification denies a call: a later start that finds it removes the intention. */
    denial: join(directory, 'denied-by-verification'),
    /** Exists once the tokens, policies and config entries of the first start are made. */
    seeded: join(directory, 'seeded'),
    log: (process: string) => join(directory, `${process}.log`),
    server: (position: number) => {
      const name = position === 0 ? 'server' : `server-${position}`
      return {
        config: join(directory, `${name}.json`),
        data: join(directory, position === 0 ? 'data' : `data-${position}`),
        name,
      }
    },
    /** Holds the SecretID of a token. */
    token: (owner: string) => join(directory, `${owner}.token`),
  }
}

/** `HANSE_ETCD` is its path, where it is not in PATH. */
export function etcdBinary(env: Readonly<Record<string, string | undefined>>): string {
  return env['HANSE_ETCD'] || 'etcd'
}

const writeSecret = (path: string, text: string) => writeFileSync(path, text, { mode: 0o600 })

/** What a datacenter is made of: its own in the primary, from the federation secret in a secondary. */
export interface DatacenterMaterial {
  readonly ca: PemPair
  readonly gossipKey: string | undefined
  readonly primaryDatacenter: string
  readonly primaryGateways: readonly string[]
  /** Whether there is access control, and in a secondary the token it copies ACLs with. */
  readonly acls: boolean
  readonly replicationToken: string | undefined
}

/** Makes the CA and the gossip key of a new primary. */
export function newPrimaryMaterial(name: string, { acls, gossipEncryption }: Safeguards): DatacenterMaterial {
  return {
    ca: createCertificateAuthority({ days: CA_DAYS, domain: DOMAIN }, environment),
    gossipKey: gossipEncryption ? systemRandom.bytes(32).toString('base64') : undefined,
    acls,
    replicationToken: undefined,
    primaryDatacenter: name,
    primaryGateways: [],
  }
}

/** Takes from the federation secret what a secondary is set up with. */
export function secondaryMaterial(secret: FederationSecret): DatacenterMaterial {
  return {
    ca: { certPem: secret.caCert, keyPem: secret.caKey },
    gossipKey: secret.gossipEncryptionKey,
    primaryDatacenter: secret.serverConfig.primaryDatacenter,
    primaryGateways: secret.serverConfig.primaryGateways,
    acls: secret.replicationToken !== undefined,
    replicationToken: secret.replicationToken,
  }
}

/** Whether the datacenter was set up before: a resume keeps its files. */
export function isSetUp(plan: DatacenterPlan): boolean {
  const files = filesOf(plan)
  const configs = serversOf(plan).map((_, position) => files.server(position).config)
  return [files.caCert, files.caKey, files.cert, files.key, ...configs].every((path) => existsSync(path))
}

export function readCa(plan: DatacenterPlan): PemPair {
  const files = filesOf(plan)
  return { certPem: readFileSync(files.caCert, 'utf8'), keyPem: readFileSync(files.caKey, 'utf8') }
}

function makeCertificate(plan: DatacenterPlan, ca: PemPair): void {
  const files = filesOf(plan)
  const certificate = createCertificate(
    {
      ca,
      commonName: `server.${plan.name}.${DOMAIN}`,
      dnsNames: [`server.${plan.name}.${DOMAIN}`, `*.server.${plan.name}.${DOMAIN}`, 'localhost'],
      ipAddresses: ['127.0.0.1'],
      uris: [],
      days: CERTIFICATE_DAYS,
      serverAuth: true,
      clientAuth: true,
    },
    environment,
  )
  writeFileSync(files.cert, certificate.certPem, { mode: 0o644 })
  writeSecret(files.key, certificate.keyPem)
}

/** Makes a new certificate for a datacenter that is resumed, where the old one ends soon or has ended. */
export function renewCertificate(plan: DatacenterPlan): void {
  const { cert } = filesOf(plan)
  const [certificate] = certificatesFromPem(readFileSync(cert, 'utf8'), cert)
  const endsMs = certificate === undefined ? 0 : certificateFacts(certificate).notAfterMs
  if (endsMs - systemClock.wallMs() < RENEWAL_DAYS * DAY_MS) makeCertificate(plan, readCa(plan))
}

/** Writes certificates and configuration. */
export function setUp(plan: DatacenterPlan, material: DatacenterMaterial, etcd: string): void {
  const files = filesOf(plan)
  writeFileSync(files.caCert, material.ca.certPem, { mode: 0o644 })
  writeSecret(files.caKey, material.ca.keyPem)
  makeCertificate(plan, material.ca)
  for (const [position, server] of serversOf(plan).entries()) {
    const config = serverConfig({ plan, server, position, etcd }, material)
    writeSecret(files.server(position).config, `${JSON.stringify(config, null, 2)}\n`)
  }
}

/** Changes values in the configuration of each server, and keeps whatever else its user wrote there. */
function amendConfigs(plan: DatacenterPlan, amend: (key: string, value: string) => string): void {
  for (const position of serversOf(plan).keys()) {
    const { config } = filesOf(plan).server(position)
    const held = readFileSync(config, 'utf8')
    // The text is changed, not parsed: what is wrong with a file is for the server to say, with its line.
    const amended = held.replace(
      /"(\w+)"(\s*:\s*)("(?:[^"\\\n]|\\["\\])*")/g,
      (_, key: string, colon: string, value: string) => {
        return `"${key}"${colon}${JSON.stringify(amend(key, String(JSON.parse(value))))}`
      },
    )
    if (amended === held) continue
    // The file holds the gossip key, so it must never be there in half.
    writeSecret(`${config}.new`, amended)
    renameSync(`${config}.new`, config)
  }
}

/** Points the servers at the files of a directory that was moved, or is a copy. Paths elsewhere were chosen by the user. */
export function followDirectory(plan: DatacenterPlan, formerRoot: string, root: string): void {
  amendConfigs(plan, (_, value) => (value.startsWith(formerRoot + sep) ? root + value.slice(formerRoot.length) : value))
}

/** Gives the servers of a secondary the replication token that has taken the place of `former`. */
export function replaceReplicationToken(plan: DatacenterPlan, former: string, token: string): void {
  amendConfigs(plan, (key, value) => (key === 'replication' && value === former ? token : value))
}

/** A server, and its place among those of its datacenter. */
export interface ServerPlace {
  readonly plan: DatacenterPlan
  readonly server: ServerPlan
  readonly position: number
  /** The binary of etcd, for several servers. */
  readonly etcd: string
}

/** The configuration file of one of the datacenter's servers, in Consul's keys. */
export function serverConfig(
  { plan, server, position, etcd }: ServerPlace,
  material: DatacenterMaterial,
): Readonly<Record<string, unknown>> {
  const files = filesOf(plan)
  const { ports, node } = server
  const all = serversOf(plan)
  const { gossipKey, acls, replicationToken, primaryDatacenter, primaryGateways } = material
  const tls = { ca: files.caCert, cert: files.cert, key: files.key }
  return {
    ...federationSettings({
      ...{ datacenter: plan.name, primaryDatacenter, primaryGateways },
      ...{ gossipKey, acls, replicationToken, tls },
    }),
    node_name: node,
    bootstrap_expect: all.length,
    data_dir: files.server(position).data,
    ...(all.length === 1 ? {} : severalServers(server, all, etcd)),
    bind_addr: '127.0.0.1',
    client_addr: '127.0.0.1',
    telemetry: { prometheus_retention_time: '60s' },
    ports: {
      http: ports.http,
      dns: ports.dns,
      server: ports.server,
      serf_lan: ports.serfLan,
      serf_wan: ports.serfWan,
      grpc: plan.envoy?.grpc[position] ?? -1,
      grpc_tls: -1,
    },
  }
}

/** What lets a server find the others, and keep the data with them. */
function severalServers(own: ServerPlan, all: readonly ServerPlan[], binary: string) {
  return {
    retry_join: all.filter(({ node }) => node !== own.node).map(({ ports }) => `127.0.0.1:${ports.serfLan}`),
    retry_interval: '1s',
    store: { etcd: { binary, client_port: own.ports.etcdClient, peer_port: own.ports.etcdPeer } },
  }
}
