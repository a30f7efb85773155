/**
 * Dual-stack pods in network namespaces, without Kubernetes. The real init command writes their bootstraps and rules.
 * Envoy runs as user 0 without capabilities, and applications as `nobody`.
 */
import assert from 'node:assert/strict'
import { SIDECAR_PORTS } from '#base'
import { clusterMeta, POD_MANAGED_BY_META_VALUE, virtualNodeName } from '#mesh'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

/** The address of the server's machine, which has no sidecar. */
export const OUTSIDE = '10.1.0.5'
export const OUTSIDE_IPV6 = 'fd00::5'
export const API = `${OUTSIDE}:8500`
export const AS_APPLICATION = 'setpriv --reuid nobody'

export interface PodOptions {
  /** The identity in the pod's namespace. Defaults to the pod's name. */
  readonly service?: string
  /** The protocol of each port. The lowest is the main port. */
  readonly ports?: Readonly<Record<number, string>>
  readonly cluster?: string
  /** Defaults to `team`, which has all Services. */
  readonly namespace?: string
  readonly proxy?: object
  readonly config?: object
  readonly isIPv6First?: boolean
  readonly preservesCallerIP?: boolean
  /** A command that runs before the init command. */
  readonly prepare?: string
  /** Further flags for the init command. */
  readonly flags?: string
}

export interface Pod {
  readonly machine: Machine
  readonly ip: string
  readonly ipv6: string
  setReady(isReady: boolean): Promise<unknown>
}

/** The CPU time of a pod's Envoy since its start. */
export async function envoyCpuUs({ machine }: Pod): Promise<number> {
  const lines = await machine.run('cat /proc/$(cat envoy.pid)/task/*/schedstat')
  return lines
    .trim()
    .split('\n')
    .reduce((sum, line) => sum + Number.parseInt(line, 10) / 1_000, 0)
}

export class PodNetwork {
  readonly #programs = new Programs()
  readonly #names = ['net', 'outside']
  outside!: Machine

  async start(): Promise<void> {
    removeLeftBehind()
    makeNetwork()
    this.outside = await Machine.start('outside', [`${OUTSIDE}/24`, `${OUTSIDE_IPV6}/64 nodad`], this.#programs)
    await this.outside.start(`hanse agent -dev -client '${OUTSIDE} ${OUTSIDE_IPV6}' -bind ${OUTSIDE}`)
    await eventually('the CA is ready', async () =>
      assert.match(await this.outside.run(`curl -sS ${API}/v1/agent/connect/ca/roots`), /BEGIN CERTIFICATE/),
    )
  }

  async stop(): Promise<void> {
    await this.#programs.stop()
    removeNamespaces(this.#names)
  }

  put(path: string, body: object): Promise<string> {
    return this.outside.run(`curl -sS --fail-with-body ${API}${path} -X PUT -d '${JSON.stringify(body)}'`)
  }

  /** Publishes a Service whose ports have the same numbers as those of its pods. */
  publish(
    Name: string,
    ClusterIPs: readonly string[],
    ports: Readonly<Record<number, string>>,
    more = {},
    cluster = '',
  ): Promise<string> {
    const record = { ID: Name, Namespace: 'team', Name, Service: `team_${Name}`, AppliesToVirtualIPs: true, ...more }
    return this.put(`/v1/internal/kubernetes-services?cluster=${cluster}`, {
      Put: [{ ...record, ClusterIPs, Ports: portsOf(ports) }],
    })
  }

  async addPod(name: string, options: PodOptions = {}): Promise<Pod> {
    const {
      service = name,
      cluster = '',
      namespace = 'team',
      ports = {},
      proxy,
      config,
      preservesCallerIP = true,
      prepare = 'true',
    } = options
    const number = 10 + this.#names.push(name)
    const [ip, ipv6] = [`10.1.0.${number}`, `fd00::${number}`]
    const machine = await Machine.start(name, [`${ip}/24`, `${ipv6}/64 nodad`], this.#programs)
    const [Address, second] = options.isIPv6First ? [ipv6, ip] : [ip, ipv6]
    const Service = {
      ...{
        Kind: 'connect-proxy',
        ID: name,
        Service: `${namespace}_${service}-proxy`,
        Address,
        Port: SIDECAR_PORTS.public,
      },
      TaggedAddresses: { dual_stack: { Address: second } },
      Meta: {
        'k8s-namespace': namespace,
        'managed-by': POD_MANAGED_BY_META_VALUE,
        'pod-uid': name,
        'pod-name': name,
        ...clusterMeta(cluster),
      },
      Proxy: {
        ...{ DestinationServiceName: `${namespace}_${service}`, Mode: 'transparent', LocalServiceAddress: Address },
        ...{ LocalServicePort: portsOf(ports)[0]?.Port, LocalServicePorts: portsOf(ports), ...proxy },
        Config: {
          additional_proxy_ids: [],
          fixed_identity: true,
          shared_intentions: true,
          dual_stack: true,
          ...config,
        },
      },
    }
    const setReady = (isReady: boolean) => {
      const Check = { CheckID: name, Name: name, ServiceID: name, Status: isReady ? 'passing' : 'critical' }
      return this.put('/v1/catalog/register', {
        Node: virtualNodeName('node', cluster),
        Address: '10.1.0.1',
        Service,
        Check,
      })
    }
    await setReady(true)
    await machine.run(
      `ip route add default dev eth0 && ip -6 route add default dev eth0 && touch message && ${prepare}`,
    )
    await machine.run('echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter')
    const rules = `-ipv6 -syn-filter -refuse-unavailable ${preservesCallerIP ? `-preserve-caller-ip ${ip},${ipv6}` : ''}`
    await machine.run(
      `hanse k8s pod-init -pod ${namespace}/${name} -node node -cluster=${cluster} -namespaced -folder . -termination-log message -http-addr ${API} -grpc-addr ${OUTSIDE}:8502 -proxy-uid 0 ${rules} ${options.flags ?? ''}`,
    )
    await machine.start(
      `echo $BASHPID >envoy.pid; exec setpriv --bounding-set -all ${ENVOY} -c envoy-bootstrap.json --concurrency 1 --disable-hot-restart`,
    )
    await eventually('Envoy is ready', () => machine.run(`curl -sS --fail localhost:${SIDECAR_PORTS.ready}/ready`))
    return { machine, ip, ipv6, setReady }
  }
}

const portsOf = (ports: Readonly<Record<number, string>>) =>
  Object.entries(ports).map(([port, Protocol], at) => ({
    ...{ Name: `p${port}`, Port: Number(port) },
    ...{ Protocol, Default: at === 0 },
  }))
