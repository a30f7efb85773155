/**
 * Finds the address and credentials of a Kubernetes API server, in a kubeconfig file or in the pod's environment.
 *
 * Source: Kubernetes' references of kubeconfig (v1) and of client authentication.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import type { RequestOptions } from 'node:https'
import { homedir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { parseDocument } from 'yaml'
import { environment, errorCodeOf, formatHostPort, tlsServerName } from '#base'
import { parseJson } from './requests.ts'

const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'

type Fields = Readonly<Record<string, string | undefined>>
interface Plugin {
  readonly apiVersion: string
  readonly command: string
  readonly args?: string[] | null
  readonly env?: { name: string; value: string }[] | null
}
interface Kubeconfig {
  readonly 'current-context'?: string
  readonly contexts?: { name: string; context: { cluster: string; user?: string } }[]
  readonly clusters?: { name: string; cluster: Fields & { server: string } }[]
  readonly users?: { name: string; user?: Fields & { exec?: Plugin } }[]
}
interface ApiAccess {
  readonly server: string
  readonly options: RequestOptions
}

/** Uses the given file, or else the pod's ServiceAccount, or else the user's kubeconfig. */
export function findApiAccess(path: string | undefined): ApiAccess {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port = '443', KUBECONFIG } = environment()
  if (path || !host || !existsSync(SERVICE_ACCOUNT))
    return readKubeconfig(path || KUBECONFIG?.split(delimiter)[0] || join(homedir(), '.kube/config'))
  const read = (name: string) => readFileSync(join(SERVICE_ACCOUNT, name), 'utf8').trim()
  return {
    server: `https://${formatHostPort(host, Number(port))}`,
    options: { ca: read('ca.crt'), headers: { authorization: `Bearer ${read('token')}` } },
  }
}

function readKubeconfig(path: string): ApiAccess {
  const document = parseDocument(readFileSync(path, 'utf8'))
  // The parser's errors quote the file.
  if (document.errors.length > 0) throw new Error(`"${path}" is not valid YAML`)
  const config: Kubeconfig = document.toJS() ?? {}
  const context = config.contexts?.find(({ name }) => name === config['current-context'])?.context
  const cluster = config.clusters?.find(({ name }) => name === context?.cluster)?.cluster
  if (!cluster) throw new Error(`"${path}" has no cluster for its current context`)
  const user = config.users?.find(({ name }) => name === context?.user)?.user ?? {}
  if (user['auth-provider']) throw new Error(`"${path}" uses auth-provider, which is not supported; use exec`)
  const content = (fields: Fields, key: string) => {
    const [data, file] = [fields[`${key}-data`], fields[key]]
    if (data) return Buffer.from(data, 'base64').toString()
    return file ? readFileSync(resolve(dirname(path), file), 'utf8') : undefined
  }
  const issued = user.exec ? runPlugin(user.exec, dirname(path)) : {}
  const token = issued['token'] ?? content(user, 'tokenFile')?.trim() ?? user['token']
  const options = {
    ca: content(cluster, 'certificate-authority'),
    cert: issued['clientCertificateData'] ?? content(user, 'client-certificate'),
    key: issued['clientKeyData'] ?? content(user, 'client-key'),
    ...tlsServerName(cluster['tls-server-name']),
    rejectUnauthorized: String(cluster['insecure-skip-tls-verify']) !== 'true',
    headers: token ? { authorization: `Bearer ${token}` } : {},
  }
  return { server: cluster.server.replace(/\/$/, ''), options }
}

/** The plugin stays in this process's group, so that the lookup's timeout ends it too. */
function runPlugin({ apiVersion, command, args, env }: Plugin, folder: string): Fields {
  const { status, stdout, error } = spawnSync(command.includes('/') ? resolve(folder, command) : command, args ?? [], {
    encoding: 'utf8',
    env: {
      ...environment(),
      ...Object.fromEntries((env ?? []).map(({ name, value }) => [name, value])),
      KUBERNETES_EXEC_INFO: JSON.stringify({ apiVersion, kind: 'ExecCredential', spec: { interactive: false } }),
    },
  })
  if (status !== 0)
    throw new Error(`the credential plugin "${command}" failed: ${errorCodeOf(error) ?? `status ${status}`}`)
  return parseJson<{ status?: Fields }>(stdout, `the output of "${command}"`).status ?? {}
}
