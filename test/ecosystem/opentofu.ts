/**
 * Runs OpenTofu with Terraform's Consul provider, in a directory of its own and without a registry.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual, promisify } from 'node:util'
import { installed } from './datacenter.ts'
import { DATA_SOURCES, RESOURCES, ref } from './terraform-resources.ts'

type Values = Record<string, unknown> | null
interface Plan {
  readonly resource_changes: { address: string; change: { actions: string[]; before: Values; after: Values } }[]
  readonly planned_values: { outputs: Record<string, { value: unknown }> }
}

const SOURCE = 'registry.terraform.io/hashicorp/consul'
const MAX_OUTPUT_BYTES = 16 * 1024 * 1024

export class OpenTofu {
  readonly #folder: string
  readonly #env: Record<string, string>

  /** @param env - the provider's settings, such as `CONSUL_HTTP_ADDR` */
  constructor(folder: string, env: Record<string, string>) {
    this.#folder = folder
    this.#env = env
  }

  async run(...args: string[]): Promise<string> {
    const env = { ...process.env, ...this.#env, TF_CLI_ARGS: '-no-color', TF_INPUT: '0' }
    const options = { cwd: this.#folder, env, maxBuffer: MAX_OUTPUT_BYTES }
    return (await promisify(execFile)(installed('opentofu'), args, options)).stdout
  }

  /**
   * @param peer - the settings of the provider `consul.peer`
   * @returns the provider's types of resources and data sources
   */
  async init(peer: object): Promise<{ resources: string[]; dataSources: string[] }> {
    const plugins = process.env['HANSE_TERRAFORM_PLUGINS'] ?? assert.fail('run "npm run test:ecosystem"')
    mkdirSync(this.#folder)
    this.#write('provider', {
      terraform: { required_providers: { consul: { source: SOURCE } } },
      provider: { consul: [{}, { alias: 'peer', ...peer }] },
    })
    await this.run('init', `-plugin-dir=${plugins}`)
    const schema = JSON.parse(await this.run('providers', 'schema', '-json')).provider_schemas[SOURCE]
    return { resources: Object.keys(schema.resource_schemas), dataSources: Object.keys(schema.data_source_schemas) }
  }

  async apply(form: 'minimal' | 'full'): Promise<void> {
    const resource = Object.entries(RESOURCES).map(([address, [minimal, full]]) => {
      const [type = '', name = ''] = address.split('.')
      return { [type]: { [name]: { ...minimal, ...(form === 'full' && full) } } }
    })
    this.#write('resources', { resource })
    await this.run('apply', '-auto-approve')
  }

  /** Lists the arguments that a plan would change, each with what the provider read and what it wants. */
  async drift(): Promise<Record<string, unknown>> {
    const changes = (await this.#plan()).resource_changes.filter(({ change }) => change.actions[0] !== 'no-op')
    return Object.fromEntries(
      changes.map(({ address, change: { actions, before, after } }) => {
        const keys = Object.keys({ ...before, ...after }).filter(
          (key) => !isDeepStrictEqual(before?.[key], after?.[key]),
        )
        const values = keys.map((key) => [key, JSON.stringify({ read: before?.[key], wanted: after?.[key] })])
        return [address, { actions: actions.join(), ...Object.fromEntries(values) }]
      }),
    )
  }

  /** Lists the data sources whose results are not as expected. */
  async wrongDataSources(): Promise<string[]> {
    const sources = Object.entries(DATA_SOURCES)
    this.#write('data', {
      data: sources.map(([type, [body]]) => ({ [type]: { a: body } })),
      output: sources.map(([type, [, test]]) => ({
        [type]: { value: ref(test.replace(/\bit\./g, `data.${type}.a.`)) },
      })),
    })
    const { outputs } = (await this.#plan().finally(() => this.#write('data', {}))).planned_values
    return Object.keys(DATA_SOURCES).filter((type) => outputs[type]?.value !== true)
  }

  async #plan(): Promise<Plan> {
    await this.run('plan', '-out=plan')
    return JSON.parse(await this.run('show', '-json', 'plan'))
  }

  #write(name: string, content: object): void {
    writeFileSync(join(this.#folder, `${name}.tf.json`), JSON.stringify(content, null, 1))
  }
}
