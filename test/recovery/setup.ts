/**
 * Sets up new datacenters as the manual does: with TLS, gossip encryption, ACLs and scheduled backups.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MINUTE_MS, systemRandom, uuid } from '#base'
import { createCertificate, createCertificateAuthority } from '#codec'
import { buildFederationConfig } from '#federation'
import { within } from './fast-time.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

const [CA_FILE, CA_KEY_FILE] = ['consul-agent-ca.pem', 'consul-agent-ca-key.pem']
const WORKLOAD_RULES = `service "mesh-gateway" { policy = "write" } service_prefix "web" { policy = "write" }
  node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`
const REPLICATION_RULES = `acl = "write" operator = "write" agent_prefix "" { policy = "read" }
  node_prefix "" { policy = "write" } service_prefix "" { policy = "read" intentions = "read" }`

async function createToken(machine: Machine, management: string, Name: string, Rules: string): Promise<string> {
  const SecretID = uuid()
  await machine.api(management, 'PUT', '/v1/acl/policy', { body: { Name, Rules } })
  await machine.api(management, 'PUT', '/v1/acl/token', { body: { SecretID, Policies: [{ Name }] } })
  return SecretID
}

/** Allows or denies the calls from `web` to `web`. */
export async function setIntention(machine: Machine, token: string, Action: 'allow' | 'deny'): Promise<void> {
  const body = { Kind: 'service-intentions', Name: 'web', Sources: [{ Name: 'web', Action }] }
  await machine.api(token, 'PUT', '/v1/config', { body })
}

/** Starts the workloads with the datacenter's own token, or else with the first primary's global one. */
export const startWorkloads = ({ workloadTokens }: World, machine: Machine): Promise<void> =>
  machine.startWorkloads(workloadTokens.get(machine.name) ?? workloadTokens.get('dc1') ?? '')

/** Starts a datacenter that is its own primary. */
export async function startStandalone(world: World, machine: Machine, management: string): Promise<void> {
  const { name: datacenter, host } = machine
  const write = (name: string, text: string) => {
    writeFileSync(join(machine.configDir, name), text, { mode: 0o600 })
    return join(machine.configDir, name)
  }
  const ca = createCertificateAuthority({ domain: 'consul' })
  const commonName = `server.${datacenter}.consul`
  const names = { commonName, dnsNames: [commonName, `*.${commonName}`], ipAddresses: [host] }
  const pair = createCertificate({ ca, ...names, serverAuth: true, clientAuth: true })
  write(CA_KEY_FILE, ca.keyPem)
  const tls = {
    ca: write(CA_FILE, ca.certPem),
    cert: write('server.pem', pair.certPem),
    key: write('server-key.pem', pair.keyPem),
  }
  machine.configure(
    'federation.json',
    buildFederationConfig({
      datacenter,
      primaryDatacenter: datacenter,
      primaryGateways: [],
      gossipKey: systemRandom.bytes(32).toString('base64'),
      acls: true,
      replicationToken: undefined,
      tls,
    }),
  )
  world.configureServer(machine)
  await machine.startServer()
  const isFirst = world.managementTokens.includes(management)
  const tokenFile = isFirst ? world.newFile('management.token', management) : write('management.token', management)
  await within(MINUTE_MS, () => machine.hanse('', 'acl', 'bootstrap', tokenFile))
  world.workloadTokens.set(datacenter, await createToken(machine, management, 'workloads', WORKLOAD_RULES))
  await setIntention(machine, management, 'allow')
  await startWorkloads(world, machine)
}

/** Creates the backup key, and starts the first primary. */
export async function startPrimary(world: World): Promise<void> {
  const machine = world.newMachine('dc1')
  const printed = await machine.hanse('', 'snapshot', 'keygen', world.path('backup.key'))
  world.backupRecipient = /age1\w+/.exec(printed)?.[0] ?? ''
  await startStandalone(world, machine, await world.globalToken(machine))
  await preparePromotion(world)
}

/** Creates the key with which the operator can promote a member after the loss of the primary. */
export async function preparePromotion(world: World): Promise<void> {
  const primary = world.machine(world.primary)
  const key = await primary.hanse(await world.globalToken(primary), 'federation', 'prepare-promotion')
  world.promotionKeys.unshift(world.newFile('promotion.key', key))
}

/** Exports the federation secret, with a new replication token. @returns the file */
export async function exportSecret(world: World, name: string): Promise<string> {
  const primary = world.machine(world.primary)
  const management = await world.globalToken(primary)
  const token = await createToken(primary, management, `replication-for-${name}`, REPLICATION_RULES)
  const file = world.newFile('secret.yaml')
  const ca = ['-ca', join(primary.configDir, CA_FILE), '-ca-key', join(primary.configDir, CA_KEY_FILE)]
  const tokenFile = world.newFile('replication.token', token)
  await primary.hanse(management, 'federation', 'secret', ...ca, '-replication-token-file', tokenFile, '-out', file)
  return file
}
