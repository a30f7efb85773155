/**
 * Follows `docs/guides/migrate-from-consul.md`, and the pages after it, on a real Consul datacenter with ACLs, TLS, gossip
 * encryption and a workload. The pages' commands run in a shell, with each node's paths and addresses in place of the examples.
 */
import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { ConsulDatacenter, consulBinary, type DatacenterNode, type Product } from '../support/consul.ts'
import type { Settings } from '../support/etcd-datacenter.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { HANSE, type Program } from '../support/programs.ts'
import { NATIVE, OPEN, Workload } from './workload.ts'

export interface StorySize {
  readonly servers: number
  readonly agents: number
  readonly settings?: Settings
}

export class Story {
  readonly #context: TestContext
  readonly #datacenter: ConsulDatacenter
  readonly #agents: readonly DatacenterNode[]
  readonly #workload: Workload
  readonly #hanse: readonly [DatacenterNode, ...DatacenterNode[]]

  private constructor(context: TestContext, datacenter: ConsulDatacenter, agents: readonly DatacenterNode[]) {
    this.#context = context
    this.#datacenter = datacenter
    this.#agents = agents
    const end = new AbortController()
    context.after(() => end.abort())
    this.#workload = new Workload(datacenter, agents, end.signal)
    this.#hanse = datacenter.addHanseServers(datacenter.servers.length)
  }

  static async begin(context: TestContext, { servers, agents, settings = {} }: StorySize): Promise<Story> {
    const datacenter = await ConsulDatacenter.make(context, { settings })
    const { root } = datacenter
    mkdirSync(join(root, 'bin'))
    writeFileSync(join(root, 'bin', 'hanse'), `#!/bin/sh\nexec '${HANSE}' "$@"\n`, { mode: 0o755 })
    symlinkSync(consulBinary(), join(root, 'bin', 'consul'))
    writeFileSync(join(root, 'management.token'), `${datacenter.token}\n`)
    await datacenter.startServers(servers)
    const names = Array.from({ length: agents }, (_, at) => `agent-${at + 1}`)
    const story = new Story(context, datacenter, await Promise.all(names.map((name) => datacenter.startAgent(name))))
    await story.#workload.start()
    return story
  }

  async replaceServers(): Promise<void> {
    const page = new Page('docs/guides/migrate-from-consul.md')
    const [first] = this.#hanse
    const starting = page.commands('start')
    await Promise.all(this.#hanse.map((server) => this.#follow(server, starting)))
    await Promise.all(this.#hanse.map((server) => server.program.says('serving: ')))

    const dryRun = page.example('dry-run')
    const plan = await this.#follow(first, [dryRun.command])
    dryRun.assertPrinted(plan)
    assert.match(plan, new RegExp(`Client agents: +${this.#agents.length}\n[^]*sessions: 1[^]*nothing has changed`))
    const example = page.example('takeover')
    const takeover = this.#start(first, example.command)
    await takeover.says("Now stop all of Consul's servers")
    await this.#agents[0]?.api('PUT', 'kv/late', 'after the first import')
    await eventually('the late write is imported', async () => (await first.request('GET', 'kv/late')).status === 200)
    await takeover.says('Imported again')

    const stop = page.commands('kill')
    const stoppedMs = performance.now()
    await Promise.all(this.#datacenter.servers.map((server) => this.#follow(server, stop)))
    await Promise.all(this.#datacenter.servers.map(({ program }) => program.ended))
    await Promise.all(this.#agents.map((agent) => agent.serves()))
    this.#say(`all agents served reads again ${seconds(performance.now() - stoppedMs)} after SIGKILL`)
    assert.equal((await takeover.ended).code, 0, takeover.output)
    example.assertPrinted(takeover.output)
    assert.ok(!takeover.output.includes(this.#datacenter.token))

    assert.equal((await this.#agents[1]?.request('GET', 'kv/late?raw'))?.text, 'after the first import')
    const nodes = await first.api<{ Node: string }[]>('GET', 'catalog/nodes')
    const expected = [...this.#agents, ...this.#hanse].map(({ name }) => name)
    assert.deepEqual(nodes.map(({ Node }) => Node).sort(), expected.sort())
    await this.#conclude('servers')
  }

  async replaceAgents(): Promise<void> {
    const page = new Page('docs/guides/replace-consul-agents.md')
    const compare = page.example('compare')
    const commands = page.commands('replace')
    for (const agent of this.#agents) {
      agent.settings = { ...agent.settings, retry_join: this.#hanse.map(({ lanAddress }) => lanAddress) }
      // The workload has no Envoy, so its proxies are unknown.
      const comparison = this.#start(agent, compare.command.replace(/ -envoy-admin \S+/, ''))
      assert.notEqual((await comparison.ended).code, 1, comparison.output)
      compare.assertPrinted(comparison.output)
      await this.#follow(agent, commands)
      await agent.serves()
      assert.match(await agent.request('GET', 'agent/version').then(({ text }) => text), /hanse/)
    }
    await this.#conclude('agents')
  }

  async goBack(): Promise<void> {
    const page = new Page('docs/reference/takeover.md')
    const { servers } = this.#datacenter
    const [[hanse], [consul]] = [this.#hanse, servers]
    assert.ok(consul)
    await hanse.api('PUT', 'kv/since', 'the takeover')
    const { SecretID } = await hanse.api<{ SecretID: string }>('PUT', 'acl/token', {})
    await this.#follow(hanse, page.commands('export'))
    const stop = page.commands('stop-hanse')
    await Promise.all(this.#hanse.map((server) => this.#follow(server, stop)))
    await Promise.all(this.#hanse.map(({ program }) => program.ended))

    const start = page.commands('start-consul')
    await Promise.all(servers.map((server) => this.#follow(server, start)))
    await consul.serves()
    const restart = page.commands('restart-agent')
    for (const agent of this.#agents) {
      agent.settings = { ...agent.settings, retry_join: servers.map(({ lanAddress }) => lanAddress) }
      await this.#follow(agent, restart)
      await agent.serves()
    }
    assert.equal((await consul.request('GET', 'kv/late')).status, 200)
    assert.equal((await consul.request('GET', 'kv/since')).status, 404)
    // A restarted Consul 1.7 server responds with 500 until it has left the legacy ACL mode.
    await eventually("Consul rejects Hanse's token", async () => {
      const { status, text } = await consul.request('GET', 'acl/token/self', undefined, SecretID)
      assert.equal(status, 403, text)
    })
    await this.#follow(consul, page.commands('import'))
    assert.equal((await consul.request('GET', 'kv/since?raw')).text, 'the takeover')
    this.#workload.acceptsLowerIndex = true
    await this.#workload.assertChangesApply()
    this.#workload.traffic.conclude((line) => this.#say(`going back: ${line}`), [OPEN])
  }

  async #conclude(replaced: string): Promise<void> {
    await this.#workload.assertLockHeld()
    await this.#workload.assertChangesApply()
    this.#workload.traffic.conclude((line) => this.#say(`replacing the ${replaced}: ${line}`), [NATIVE, OPEN])
  }

  #say(line: string): void {
    this.#context.diagnostic(line)
  }

  /** Runs commands on a node. One that starts an agent keeps running. @returns the output of the others */
  async #follow(node: DatacenterNode, commands: readonly string[]): Promise<string> {
    let output = ''
    node.writeConfig()
    for (const command of commands) {
      const product = /^(consul|hanse) agent -config-dir \S+$/.exec(command)?.[1]
      if (product) node.start(product as Product)
      else {
        if (command.startsWith('kill'))
          writeFileSync(join(this.#datacenter.root, `${node.name}.pid`), `${node.program.pid}`)
        const program = this.#start(node, command)
        assert.equal((await program.ended).code, 0, `${command}: ${program.output}`)
        if (command.startsWith('kill -KILL')) await node.program.ended
        output += program.output
      }
    }
    return output
  }

  #start(node: DatacenterNode, command: string): Program {
    const { root, programs, servers } = this.#datacenter
    const local = command
      .replace(/\/etc\/(hanse|consul\.d)/, node.configFile)
      .replace(/\/run\/\w+\.pid/, `${node.name}.pid`)
      .replace('-consul-addr 10.0.0.1:8500', servers.map(({ httpAddress }) => `-consul-addr ${httpAddress}`).join(' '))
    const env = { CONSUL_HTTP_ADDR: node.httpAddress, PATH: `${join(root, 'bin')}:${process.env['PATH']}` }
    return programs.start(command, ['sh', '-c', `cd '${root}' && ${local}`], { env })
  }
}
