/**
 * Datacenters on loopback whose mesh gateways are started with `hanse connect envoy`.
 */
import { formatHostPort } from '#base'
import { findFreePorts } from '#local'
import type { Datacenter, Ports } from './datacenter.ts'
import { ENVOY } from './envoy.ts'
import { eventually } from './eventually.ts'
import type { TestBed } from './federation.ts'
import { GLOBAL_MANAGEMENT } from './invited.ts'
import { HANSE, type Program } from './programs.ts'

/** Returns free ports for a server, including one for xDS. */
export async function portsWithXds(): Promise<Ports> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  return { http, dns, server, serf_lan, serf_wan, grpc }
}

/** Returns the environment of a command for a datacenter. */
export const commandEnv = ({ host, ports }: Datacenter, token = GLOBAL_MANAGEMENT): Record<string, string> => ({
  CONSUL_HTTP_ADDR: formatHostPort(host, ports.http),
  CONSUL_HTTP_TOKEN: token,
})

/** Starts the server of dc1, with ACLs. */
export async function startPrimaryServer(bed: TestBed): Promise<Datacenter> {
  const token = GLOBAL_MANAGEMENT
  const settings = { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: token } } }
  const dc1 = await bed.make({ name: 'dc1', token, ports: await portsWithXds(), settings })
  dc1.startServer()
  await dc1.ready()
  await eventually('ACLs are ready', () => dc1.client.expect('GET', '/v1/acl/token/self'))
  return dc1
}

/** Runs `hanse connect envoy`. @param hanse - the program, if it is another release's */
export async function connectEnvoy(
  bed: TestBed,
  name: string,
  env: Record<string, string>,
  flags: readonly string[],
  hanse = HANSE,
): Promise<{ readonly program: Program; readonly adminAddress: string }> {
  const adminAddress = await bed.address()
  const words = ['connect', 'envoy', '-envoy-binary', ENVOY, '-admin-bind', adminAddress, ...flags]
  const command = [hanse, ...words, '--', '--concurrency', '1', '-l', 'warn']
  return { program: bed.programs.start(name, command, { env }), adminAddress }
}

/** Registers and starts a mesh gateway. */
export async function startEnvoyGateway(
  bed: TestBed,
  env: Record<string, string>,
  ...flags: string[]
): Promise<Program> {
  const words = ['-gateway=mesh', '-register', '-expose-servers', ...flags]
  return (await connectEnvoy(bed, `gateway of ${env['CONSUL_HTTP_ADDR']}`, env, words)).program
}
