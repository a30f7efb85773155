/**
 * Extracts the YAML files and shell commands from Consul's guide, whose blocks have no names, so that a test can run them,
 * and deploys applications that call across its clusters.
 */
import assert from 'node:assert/strict'
import { readPage } from '../support/pages.ts'
import { configure, deploy } from './applications.ts'
import type { Clusters } from './clusters.ts'

/** Where `web` in dc1 reaches `api` in dc2. */
export const REMOTE_API = 'http://127.0.0.1:1234'

export interface GuideCommand {
  readonly command: string
  /** The output that the guide shows for the command. */
  readonly output: readonly string[]
}

export interface Guide {
  /** YAML blocks in their order. */
  readonly files: readonly string[]
  readonly commands: readonly GuideCommand[]
}

/** @param path - the guide's path in the repository */
export function readGuide(path: string): Guide {
  const text = readPage(path)
  const blocks = [...text.matchAll(/^ *```(\w[\w-]*)\n([\s\S]*?)^ *```$/gm)]
  const files = blocks.flatMap(([, language, body = '']) => (language === 'yaml' ? [body] : []))
  const commands = blocks.flatMap(([, language, body = '']) => (language === 'shell-session' ? commandsOf(body) : []))
  return { files, commands }
}

function commandsOf(body: string): readonly GuideCommand[] {
  return body
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      const [command = '', ...output] = part.trimEnd().split('\n')
      return { command, output }
    })
}

/** Finds a command by its prefix. @throws unless exactly one command matches */
export function commandOf({ commands }: Guide, beginning: string): GuideCommand {
  const found = commands.filter(({ command }) => command.startsWith(beginning))
  const [only] = found
  if (only === undefined || found.length > 1) throw new Error(`the guide has ${found.length} commands "${beginning}…"`)
  return only
}

/** Returns the first YAML block that matches `line`. */
export const fileOf = ({ files }: Guide, line: RegExp): string =>
  files.find((file) => line.test(file)) ?? assert.fail(`the guide has no file with ${line}`)

/** Returns the command with which an application in dc1 prints a response. */
export const callOf = (from: string, url: string): string =>
  `kubectl --context dc1 exec deployment/${from} --container main -- node -e "fetch('${url}').then((response) => response.text()).then(console.log)"`

/** Deploys `api` in dc2 and `web` in dc1, allows these callers, and waits until `web` reaches `api`. */
export async function deployAcrossClusters(clusters: Clusters, callers: readonly string[]): Promise<void> {
  for (const context of clusters.names)
    clusters.sh(
      `kubectl --context ${context} --namespace consul rollout status deployment/consul-controller --timeout 240s`,
    )
  deploy(clusters, 'dc2', 'api')
  deploy(clusters, 'dc1', 'web', { annotations: { 'consul.hashicorp.com/connect-service-upstreams': 'api:1234:dc2' } })
  const sources = callers.map((name) => ({ name, action: 'allow' }))
  await configure(clusters, 'ServiceIntentions', 'api', { destination: { name: 'api' }, sources })
  await clusters.until('web calls api in dc2', callOf('web', REMOTE_API), (text) => text === 'api in dc2\n')
}
