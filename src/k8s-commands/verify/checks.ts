/**
 * The calls of `hanse k8s verify`, and what each result means.
 */
import { formatHostPort, qualifiedName } from '#base'
import { TEST_POD_PORTS } from '#client'
import { isOutboundOnly } from '#kubernetes'
import { checkTransparency } from '../status/transparency-checks.ts'
import {
  adviseOnCall,
  adviseOnDirectCall,
  adviseOnIgnoredSplit,
  adviseOnInstallation,
  adviseOnRemoteCall,
} from './advice.ts'
import type { CallCheck } from './call-checks.ts'
import { HTTP_PORT, responderName, serviceTowards } from './test-objects.ts'
import { type Advice, failed, passed, type StartedCluster, type TestRun } from './test-run.ts'

const TRANSFER_MIB = 4
const SPLIT_CALLS = 10
const DENIED_CALLS = 3

const serverOf = ({ site }: StartedCluster) => responderName('server', site)
const requestTo = (host: string, to: StartedCluster) => ({
  Address: formatHostPort(host, HTTP_PORT),
  Responder: serverOf(to),
})
const remoteService = ({ site }: StartedCluster, run: TestRun) => serviceTowards('remote', site, run)
const isSameDatacenter = (a: StartedCluster, b: StartedCluster) => a.site.datacenter === b.site.datacenter

/** The first call, on which all others depend. */
export const mtlsCheck = (here: StartedCluster, run: TestRun): CallCheck => ({
  what: 'mTLS',
  call: {
    ...requestTo(here.site.server, here),
    // Behind a socket load balancer, the sidecar sees the pod's IP, and picks any of its Services.
    Services: [here.site.server, ...run.sites.map((each) => serviceTowards('failover', each, run))].map((name) =>
      qualifiedName(run.namespace, name),
    ),
    Datacenter: here.settings.datacenter,
  },
  async judge({ IsExpected, Step, Text, Responder }) {
    if (IsExpected) return passed("a call to a Service's name went through the caller's sidecar, over mTLS")
    if (Step === 'dns')
      return failed(Text, {
        cause: 'the pod cannot reach cluster DNS',
        hint: 'check the DNS pods in kube-system, and the policies for egress to them',
      })
    return failed(Text, Responder ? BYPASSED_RULES : await adviseOnCall(here.site.server, here))
  },
})

const BYPASSED_RULES: Advice = {
  cause: "traffic bypasses the pod's nftables rules, as in a sandboxed runtime or beside another mesh",
  hint: 'use the default container runtime, and keep other meshes out of the namespace; in an IPv6 cluster, leave connectInject.transparentProxy.defaultRedirectIPv6 on',
}

/** @param isStrict - whether the test could override a permissive default */
export const redirectionCheck = (podIP: string, isStrict: boolean): CallCheck => ({
  what: 'redirection',
  call: { Kind: 'denied', Address: formatHostPort(podIP, TEST_POD_PORTS.plaintext) },
  judge({ IsExpected, Text, Responder }) {
    if (IsExpected) return passed(`the server's sidecar refused a plaintext call to ${podIP}`)
    const text = `a plaintext call to ${podIP} was not refused: ${Text}`
    if (Responder && isStrict) return failed(text, BYPASSED_RULES)
    const hint = Responder
      ? 'this is intended if ProxyDefaults makes services permissive'
      : 'this is intended if a network policy drops such calls'
    return { level: 'warning', text, hint }
  },
})

export const callerAddressCheck = (here: StartedCluster): CallCheck => ({
  what: 'caller address',
  call: requestTo(here.site.server, here),
  judge({ IsExpected, Text, Caller }) {
    const { client, server, settings } = here
    if (client.status?.podIPs?.some(({ ip }) => ip === Caller))
      return passed(`the server saw the client's IP, ${Caller}`)
    const [ofKernel] = checkTransparency([server], () => [], settings.injection)
    const isRequested = server.spec.initContainers?.some(({ command }) =>
      String(command).includes('-preserve-caller-ip='),
    )
    const advice = !isRequested
      ? {
          cause: 'the controller injected the pod without the rules for it',
          hint: 'upgrade the release with "hanse k8s upgrade"',
        }
      : {
          cause:
            ofKernel?.text ??
            (Caller === server.status?.podIP
              ? 'Envoy is older than 1.38 (global.imageEnvoy)'
              : 'the pod network masquerades traffic between pods'),
          hint: 'clustered programs such as Redis and etcd need the address; see docs/reference/applications.md#the-callers-address',
        }
    // Calls work without it, and on an old kernel no value brings it back.
    return {
      level: 'warning',
      text: IsExpected ? `the server saw ${Caller} instead of ${client.status?.podIP}` : Text,
      ...advice,
    }
  },
})

export const splitCheck = (clusterIP: string, here: StartedCluster): CallCheck => ({
  what: 'split',
  call: { ...requestTo(clusterIP, here), Count: SPLIT_CALLS },
  async judge({ IsExpected, Text, Responder }) {
    if (IsExpected)
      return passed(`${SPLIT_CALLS} of ${SPLIT_CALLS} calls to the ClusterIP ${clusterIP} followed a split`)
    if (!Responder) return failed(Text, await adviseOnCall(here.site.split, here))
    return failed(
      `calls to the ClusterIP ${clusterIP} ignored a split of 100 %, so routes and failover have no effect either`,
      await adviseOnIgnoredSplit(here),
    )
  },
})

/** @param ofDns - what to advise if the name does not resolve */
export function meshNameCheck(here: StartedCluster, run: TestRun, ofDns: Advice, RetryMs: number): CallCheck {
  const name = `${here.site.server}.virtual.${run.namespace}.ns.${here.settings.domain}`
  return {
    what: 'mesh names',
    call: { ...requestTo(name, here), RetryMs },
    judge: async ({ IsExpected, Step, Text }) =>
      IsExpected
        ? passed(`a call to ${name} reached the server`)
        : failed(Text, Step === 'dns' ? ofDns : await adviseOnCall(name, here)),
  }
}

export function transferCheck(here: StartedCluster, run: TestRun, to?: StartedCluster): CallCheck {
  const Address = `${to ? remoteService(to, run) : here.site.server}:${TEST_POD_PORTS.echo}`
  const ofMtu = {
    cause: `small packets pass and large ones do not, so the pods' MTU is too large for the path between the ${to ? 'clusters' : 'nodes'}`,
    hint: 'lower the MTU in the CNI plugin, or let firewalls pass the ICMP messages for path MTU discovery',
  }
  return {
    what: 'large transfer',
    ...(to && { to }),
    call: { Kind: 'echo', Address, Bytes: TRANSFER_MIB * 1024 * 1024 },
    judge: async ({ IsExpected, Step, Text }) =>
      IsExpected
        ? passed(`${TRANSFER_MIB} MiB arrived unchanged in each direction`)
        : failed(Text, Step === 'transfer' ? ofMtu : await adviseOnCall(Address, here)),
  }
}

function pathNote(here: StartedCluster, to: StartedCluster): string {
  if (isSameDatacenter(here, to)) return ' (from pod to pod)'
  return isOutboundOnly(to.settings) ? ` (${to.site.name} is outbound-only, behind a tunnel)` : ''
}

const adviseOnOtherCluster = (here: StartedCluster, run: TestRun, to: StartedCluster) =>
  isSameDatacenter(here, to) ? adviseOnDirectCall(here, run, to) : adviseOnRemoteCall(here, to)

export const remoteCallCheck = (here: StartedCluster, run: TestRun, to: StartedCluster): CallCheck => ({
  what: 'call',
  to,
  call: requestTo(remoteService(to, run), to),
  judge: async ({ IsExpected, Text }) =>
    IsExpected
      ? passed(Text + pathNote(here, to))
      : failed(Text + pathNote(here, to), await adviseOnOtherCluster(here, run, to)),
})

export function failoverCheck(here: StartedCluster, run: TestRun, to: StartedCluster): CallCheck {
  const service = serviceTowards('failover', to.site, run)
  return {
    what: 'failover',
    to,
    // Within a datacenter, the other cluster gets a share of the calls even before the local pod is gone.
    call: { ...requestTo(service, to), Count: isSameDatacenter(here, to) ? SPLIT_CALLS : 1 },
    async judge({ IsExpected, Text }) {
      const text = `after a Service lost its only pod, ${Text}`
      return IsExpected ? passed(text) : failed(text, await adviseOnCall(service, here))
    },
  }
}

export const idleCheck = (here: StartedCluster, run: TestRun, to: StartedCluster): CallCheck => ({
  what: 'idle connection',
  to,
  call: { Kind: 'echo', Address: `${remoteService(to, run)}:${TEST_POD_PORTS.echo}`, Bytes: 1, IdleMs: run.idleMs },
  async judge({ IsExpected, Step, Text }) {
    if (IsExpected) return passed(`a TCP connection worked after ${run.idleMs / 1_000} s without data`)
    if (Step !== 'idle') return failed(Text, await adviseOnOtherCluster(here, run, to))
    if (isSameDatacenter(here, to))
      return failed(Text, {
        cause: 'a firewall between the pod networks ends idle connections',
        hint: 'raise its idle timeout',
      })
    if (isOutboundOnly(to.settings))
      return failed(Text, {
        cause: `a NAT, a proxy or a firewall between ${to.settings.datacenter} and its hub ends idle connections in spite of TCP keepalives`,
        hint: "raise its idle timeout, and that in the hub's meshGateway.service.annotations",
      })
    return failed(Text, {
      cause: `the load balancer of ${to.settings.datacenter}, or a firewall before it, ends idle connections in spite of TCP keepalives`,
      hint: `raise its idle timeout in meshGateway.service.annotations of ${to.settings.datacenter}; for an AWS Classic Load Balancer, with service.beta.kubernetes.io/aws-load-balancer-connection-idle-timeout`,
    })
  },
})

/** Repeats the first call, which has worked, after an intention has denied it. */
export const denyCheck = (here: StartedCluster): CallCheck => ({
  what: 'deny',
  call: { ...requestTo(here.site.server, here), Kind: 'denied', Count: DENIED_CALLS },
  async judge({ IsExpected, Text }) {
    if (IsExpected) return passed('a new intention stopped the call')
    const otherwise = {
      cause: 'the intention did not reach the sidecars',
      hint: 'look for stale proxies with "hanse connect status"',
    }
    return failed(`after an intention denied the call, ${Text}`, (await adviseOnInstallation(here)) ?? otherwise)
  },
})
