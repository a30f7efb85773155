/**
 * The live call of `hanse troubleshoot call -live`, which this machine makes through its own sidecar of the source.
 */
import { validateHeaderName, validateHeaderValue } from 'node:http'
import { networkInterfaces } from 'node:os'
import { canonicalHost, isLoopback } from '#base'
import { type CallDiagnosis, CallDiagnosisHop } from '#client'
import type { AgentApi } from '../../agent-api.ts'
import type { CommandContext } from '../../command.ts'
import { cliError } from '../../errors.ts'
import { probeCall } from './probe-call.ts'
import { envoyWitness, trafficWitness } from './witness.ts'

function isOwnAddress(address: string): boolean {
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
  return isLoopback(address) || own.some((each) => canonicalHost(each.address) === canonicalHost(address))
}

/** @throws ARGUMENTS */
function headerOf(text: string): readonly [string, string] {
  const [, name = '', value = ''] = /^([^:]*):[ \t]*(.*)$/s.exec(text) ?? []
  try {
    validateHeaderName(name)
    validateHeaderValue(name, value)
  } catch {
    throw cliError('ARGUMENTS', { message: `The header ${JSON.stringify(name)} cannot be sent in a request` })
  }
  return [name.toLowerCase(), value]
}

function whyNotHere({ Source, Destination, Dialed }: CallDiagnosis): readonly [text: string, hint: string] {
  const [first] = Dialed
  if (first)
    return [`no sidecar of ${Source} runs on this machine`, `run the command on its node, such as ${first.Node}`]
  return [
    `no machine has a sidecar of ${Source} that leads to ${Destination}`,
    'for a pod, run hanse k8s troubleshoot -live',
  ]
}

/** Makes the diagnosed call, or returns a hop that says why this machine cannot. */
export async function probeFromMachine(
  diagnosis: CallDiagnosis,
  agent: AgentApi,
  { flags, signal }: CommandContext,
): Promise<readonly CallDiagnosisHop[]> {
  const headers = Object.fromEntries(flags.list('header').map(headerOf))
  const dialed = diagnosis.Dialed.find(({ NodeAddress }) => isOwnAddress(NodeAddress))
  if (!dialed) {
    const [why, Hint] = whyNotHere(diagnosis)
    const Text = `live: no call was made, because ${why}`
    return [CallDiagnosisHop.of({ Name: 'connect', State: 'unknown', Text, Hint, Evidence: 'inferred' })]
  }
  const admin = flags.string('envoy-admin-endpoint')
  const witness = admin ? await envoyWitness(admin, diagnosis.Targets, signal) : trafficWitness(agent, diagnosis)
  const { Address: address, IsListener: isListener } = dialed
  const isHttp = diagnosis.Protocol !== 'tcp'
  return probeCall({ address, isListener, isHttp, path: flags.string('path'), headers, witness }, signal)
}
