/**
 * The servers of a datacenter on machines beside the harness's clusters, with managed etcd, TLS and ACLs.
 */
import assert from 'node:assert/strict'
import { SHORTHAND } from '#base'
import type { Clusters } from './clusters.ts'
import { Machine } from './machine.ts'

const FIRST_NUMBERS = [95, 96, 97]

export class ExternalServers {
  readonly #clusters: Clusters
  readonly #config: string
  readonly #machines: Machine[] = []
  /** By node name. */
  readonly #running = new Map<string, Machine>()

  /** @param config - HCL for every server, whose files are in /etc/hanse */
  constructor(clusters: Clusters, config: string) {
    this.#clusters = clusters
    this.#config = config
  }

  /** The addresses of the running servers, sorted. */
  get addresses(): readonly string[] {
    return [...this.#running.values()].map(({ address }) => address).sort()
  }

  /** Starts three servers, and leaves consul-agent-ca.pem and gossip.key in the working directory. */
  async start(): Promise<void> {
    this.#clusters.sh('umask 077 && hanse tls ca create && hanse keygen > gossip.key')
    this.#clusters.write('management.token', crypto.randomUUID())
    for (const number of FIRST_NUMBERS) this.add(number)
    const bootstrap = 'unset CONSUL_HTTP_TOKEN_FILE; hanse acl bootstrap management.token'
    await this.#clusters.until('the ACLs are bootstrapped', this.on(`(${bootstrap}) || hanse acl token read -self`))
    await this.untilHealthy()
  }

  /** Starts a server on a new machine. */
  add(number: number): void {
    const name = `server-${number}`
    const machine = new Machine(this.#clusters, [], number)
    this.#machines.push(machine)
    this.#running.set(name, machine)
    this.#clusters.sh(`set -e; mkdir ${name}; cp consul-agent-ca*.pem ${name}; cd ${name}
      hanse tls cert create -server -dc dc1 -node ${name} -additional-ipaddress ${machine.address}`)
    this.#clusters.write(
      `${name}/kubernetes.hcl`,
      this.#config.replaceAll('/etc/hanse', `${this.#clusters.folder}/${name}`),
    )
    this.#clusters.write(`${name}/server.json`, {
      server: true,
      defaults: SHORTHAND,
      node_name: name,
      data_dir: `${name}/data`,
      bind_addr: machine.address,
      bootstrap_expect: FIRST_NUMBERS.length,
      retry_join: this.addresses,
      auto_encrypt: { allow_tls: true },
    })
    // The test's synchronous commands would leave a pipe unread for minutes.
    machine.start(name, `hanse agent -config-dir ${name} -value-file encrypt=gossip.key > ${name}.log 2>&1`)
  }

  async powerOff(name: string): Promise<void> {
    const machine = this.#running.get(name)
    assert.ok(machine, `no server is named "${name}"`)
    this.#running.delete(name)
    await machine.powerOff()
  }

  /** Waits until the running servers are the only voters. */
  async untilHealthy(): Promise<void> {
    const peers = this.addresses.map((address) => `${address}:8300`).join()
    await this.#clusters.until(
      'the servers are the voters',
      this.get('status/peers'),
      (text) => JSON.parse(text).sort().join() === peers,
    )
  }

  /** Wraps a command so that it runs on a server's machine, with a management token. */
  on(command: string): string {
    const [machine] = this.#running.values()
    assert.ok(machine)
    return machine.on(`set -eo pipefail; export CONSUL_HTTP_TOKEN_FILE=management.token\n${command}`)
  }

  /** Builds a command that reads a path below /v1/. */
  get(path: string): string {
    return this.on(
      `sed 's/^/X-Consul-Token: /' management.token | curl -sS --fail-with-body --max-time 30 --header @- 'http://127.0.0.1:8500/v1/${path}'`,
    )
  }

  async end(): Promise<void> {
    for (const machine of this.#machines.splice(0)) await machine.end()
  }
}
