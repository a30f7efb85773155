/**
 * Generates one datacenter's files, as an operator would write them: certificates and server configuration.
 *
 * A secondary is set up using only the primary's federation secret.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { DAY_MS, replaceFile, systemClock, systemRandom } from '#base'
import {
  certificatesFromPem,
  createCertificate,
  createCertificateAuthority,
  type PemCertAndKey,
  summarizeCertificate,
} from '#codec'
import { buildFederationConfig, type FederationSecret } from '#federation'
import { type DatacenterPlan, datacenterServers, type LocalSecuritySettings, type ServerPlan } from './plan.ts'

const CA_DAYS = 1825
const CERTIFICATE_DAYS = 365
/**
 * When a federation is resumed from its data directory, a certificate that expires within this many days is reissued.
 */
const RENEWAL_DAYS = 90
const DOMAIN = 'consul'
const environment = { clock: systemClock, random: systemRandom }

/** Returns the paths of the files in a datacenter's directory. */
export function datacenterFilePaths({ directory }: Pick<DatacenterPlan, 'directory'>) {
  return {
    caCert: join(directory, 'ca.pem'),
    caKey: join(directory, 'ca-key.pem'),
    cert: join(directory, 'server.pem'),
    key: join(directory, 'server-key.pem'),
    secret: join(directory, 'federation-secret.yaml'),
    /**
     * A marker file that exists while the startup verification has a temporary deny intention in place. If the next
     * `hanse up` finds this file, it deletes the leftover intention.
     */
    denial: join(directory, 'denied-by-verification'),
    /**
     * A marker file that exists once the first start has created the datacenter's tokens, policies and config entries.
     */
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
    /** Returns the path of the file that contains the SecretID of the token of `owner`. */
    token: (owner: string) => join(directory, `${owner}.token`),
  }
}

/** Returns the etcd binary: `HANSE_ETCD` if set, otherwise `etcd` in PATH. */
export function etcdBinary(env: Readonly<Record<string, string | undefined>>): string {
  return env['HANSE_ETCD'] || 'etcd'
}

const writeSecret = (path: string, text: string) => writeFileSync(path, text, { mode: 0o600 })

/**
 * The secrets and settings needed to set up a datacenter. The primary generates them, and a secondary reads them from
 * the federation secret.
 */
export interface DatacenterSetupData {
  readonly ca: PemCertAndKey
  readonly gossipKey: string | undefined
  readonly primaryDatacenter: string
  readonly primaryGateways: readonly string[]
  /** Whether ACLs are enabled. If they are, a secondary's setup data also includes `replicationToken`. */
  readonly acls: boolean
  readonly replicationToken: string | undefined
}

/** Generates the CA and the gossip key of a new primary. */
export function newPrimarySetupData(
  name: string,
  { acls, gossipEncryption }: LocalSecuritySettings,
): DatacenterSetupData {
  return {
    ca: createCertificateAuthority({ days: CA_DAYS, domain: DOMAIN }, environment),
    gossipKey: gossipEncryption ? systemRandom.bytes(32).toString('base64') : undefined,
    acls,
    replicationToken: undefined,
    primaryDatacenter: name,
    primaryGateways: [],
  }
}

/** Extracts a secondary's setup data from the federation secret. */
export function secondarySetupData(secret: FederationSecret): DatacenterSetupData {
  return {
    ca: { certPem: secret.caCert, keyPem: secret.caKey },
    gossipKey: secret.gossipEncryptionKey,
    primaryDatacenter: secret.serverConfig.primaryDatacenter,
    primaryGateways: secret.serverConfig.primaryGateways,
    acls: secret.replicationToken !== undefined,
    replicationToken: secret.replicationToken,
  }
}

/** Whether the datacenter was set up by an earlier run, in which case its files are reused. */
export function isDatacenterSetUp(plan: DatacenterPlan): boolean {
  const files = datacenterFilePaths(plan)
  const configs = datacenterServers(plan).map((_, position) => files.server(position).config)
  return [files.caCert, files.caKey, files.cert, files.key, ...configs].every((path) => existsSync(path))
}

export function readCa(plan: DatacenterPlan): PemCertAndKey {
  const files = datacenterFilePaths(plan)
  return { certPem: readFileSync(files.caCert, 'utf8'), keyPem: readFileSync(files.caKey, 'utf8') }
}

function makeCertificate(plan: DatacenterPlan, ca: PemCertAndKey): void {
  const files = datacenterFilePaths(plan)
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

/**
 * Reissues the certificate of a datacenter that is resumed from an earlier run, if the certificate has expired or
 * expires soon.
 */
export function renewCertificateIfExpiring(plan: DatacenterPlan): void {
  const { cert } = datacenterFilePaths(plan)
  const [certificate] = certificatesFromPem(readFileSync(cert, 'utf8'), cert)
  const endsMs = certificate === undefined ? 0 : summarizeCertificate(certificate).notAfterMs
  if (endsMs - systemClock.wallMs() < RENEWAL_DAYS * DAY_MS) makeCertificate(plan, readCa(plan))
}

/** Writes the certificates and server configuration files. */
export function writeDatacenterFiles(plan: DatacenterPlan, material: DatacenterSetupData, etcd: string): void {
  const files = datacenterFilePaths(plan)
  writeFileSync(files.caCert, material.ca.certPem, { mode: 0o644 })
  writeSecret(files.caKey, material.ca.keyPem)
  makeCertificate(plan, material.ca)
  for (const [position, server] of datacenterServers(plan).entries()) {
    const config = buildServerConfig({ plan, server, position, etcd }, material)
    writeSecret(files.server(position).config, `${JSON.stringify(config, null, 2)}\n`)
  }
}

/** Rewrites string values in each server's configuration file, preserving the user's other edits. */
function amendConfigs(plan: DatacenterPlan, amend: (key: string, value: string) => string): void {
  for (const position of datacenterServers(plan).keys()) {
    const { config } = datacenterFilePaths(plan).server(position)
    const held = readFileSync(config, 'utf8')
    // Edit the configuration as text, without parsing it, so that the server reports any syntax error with the line
    // number.
    const amended = held.replace(
      /"(\w+)"(\s*:\s*)("(?:[^"\\\n]|\\["\\])*")/g,
      (_, key: string, colon: string, value: string) => {
        return `"${key}"${colon}${JSON.stringify(amend(key, String(JSON.parse(value))))}`
      },
    )
    if (amended === held) continue
    // Write atomically, because the file contains the gossip key.
    replaceFile(config, amended, { flush: false })
  }
}

/**
 * Updates the paths in the server configurations after the data directory was moved or copied. Paths outside that
 * directory were chosen by the user and are unchanged.
 */
export function rewriteServerConfigPaths(plan: DatacenterPlan, formerRoot: string, root: string): void {
  amendConfigs(plan, (_, value) => (value.startsWith(formerRoot + sep) ? root + value.slice(formerRoot.length) : value))
}

/** Replaces the replication token `former` in a secondary's server configurations. */
export function replaceReplicationToken(plan: DatacenterPlan, former: string, token: string): void {
  amendConfigs(plan, (key, value) => (key === 'replication' && value === former ? token : value))
}

/** A server and its index in the datacenter's list of servers. */
export interface ServerWithIndex {
  readonly plan: DatacenterPlan
  readonly server: ServerPlan
  readonly position: number
  /** The etcd binary, used if there are several servers. */
  readonly etcd: string
}

/** Returns the configuration file of one server, using Consul's keys. */
export function buildServerConfig(
  { plan, server, position, etcd }: ServerWithIndex,
  material: DatacenterSetupData,
): Readonly<Record<string, unknown>> {
  const files = datacenterFilePaths(plan)
  const { ports, node } = server
  const all = datacenterServers(plan)
  const { gossipKey, acls, replicationToken, primaryDatacenter, primaryGateways } = material
  const tls = { ca: files.caCert, cert: files.cert, key: files.key }
  return {
    // The settings below replace these where the switches are on.
    acl: { enabled: false },
    encrypt: '',
    ...buildFederationConfig({
      ...{ datacenter: plan.name, primaryDatacenter, primaryGateways },
      ...{ gossipKey, acls, replicationToken, tls },
    }),
    ...(plan.tunnels === 'outbound' && { federation: { outbound_only: true } }),
    node_name: node,
    bootstrap_expect: all.length,
    data_dir: files.server(position).data,
    ...(all.length === 1 ? {} : clusterSettings(server, all, etcd)),
    bind_addr: '127.0.0.1',
    client_addr: '127.0.0.1',
    telemetry: { prometheus_retention_time: '60s', disable_hostname: true },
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

/** Returns the join and etcd settings for a datacenter with several servers. */
function clusterSettings(own: ServerPlan, all: readonly ServerPlan[], binary: string) {
  return {
    retry_join: all.filter(({ node }) => node !== own.node).map(({ ports }) => `127.0.0.1:${ports.serfLan}`),
    retry_interval: '1s',
    store: { etcd: { binary, client_port: own.ports.etcdClient, peer_port: own.ports.etcdPeer } },
  }
}
