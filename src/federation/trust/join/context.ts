/**
 * Shared context and problem reporting for the code that handles invitations and server certificates.
 */
import { errorMessageOf, HanseError } from '#base'
import type { TlsIdentity } from '#net'
import { type ReadTx, TRUST_OBSERVATIONS } from '#state'
import type { FederationProblem } from '../../status/status.ts'
import type { ServerCaFileLoader } from '../identity/server-ca-files.ts'
import type { TrustCore } from '../trust-core.ts'

const PROBLEM_PREFIX = TRUST_OBSERVATIONS.problems
const MAX_MESSAGE_CHARACTERS = 1_000

export interface FederationJoinContext {
  readonly core: TrustCore
  readonly domain: string
  /** Whether ACLs are enabled in this datacenter. */
  readonly acls: boolean
  /** `federation.outbound_only`. */
  readonly outboundOnly?: boolean
  /** Returns the certificate, key and CA from the agent's `tls` settings. */
  readonly local: () => TlsIdentity | undefined
  /** The operator-supplied server CA; undefined unless `federation.server_ca` is configured. */
  readonly caFiles: ServerCaFileLoader | undefined
}

export function readState<T>({ core }: Pick<FederationJoinContext, 'core'>, query: (tx: ReadTx) => T): T {
  return core.dependencies.state.read(query).value
}

export function errorToFederationProblem(error: unknown): FederationProblem {
  const { code = 'INTERNAL', hint = 'see the log of the leader' } = error instanceof HanseError ? error : {}
  return { Code: code, Message: errorMessageOf(error).slice(0, MAX_MESSAGE_CHARACTERS), Hint: hint }
}

/**
 * Records a leader task's error as a problem, or clears the problem if `error` is undefined. The problem is stored, so
 * that every server shows it in the federation status. It is logged when it changes.
 */
export async function recordLeaderTaskProblem(
  context: Pick<FederationJoinContext, 'core'>,
  task: string,
  error: unknown,
): Promise<void> {
  const { state, log } = context.core.dependencies
  const name = PROBLEM_PREFIX + task
  const problem = errorToFederationProblem(error)
  const text = error === undefined ? undefined : JSON.stringify(problem)
  if (readState(context, (tx) => tx.trustSecrets.get(name)) === text) return
  if (text !== undefined) log.warn(`${task} failed`, { error: problem.Message, hint: problem.Hint })
  await state.write((tx) => (text === undefined ? tx.deleteTrustSecret(name) : tx.putTrustSecret(name, text)))
}

export function readLeaderTaskProblems(tx: ReadTx): readonly FederationProblem[] {
  return tx.trustSecrets.withPrefix(PROBLEM_PREFIX).map(({ SecretValue }) => JSON.parse(SecretValue))
}
