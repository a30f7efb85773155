/**
 * Blocks a rotation until this datacenter's Kubernetes controller has updated its Secrets. A pod that starts from an
 * outdated Secret works only while the old keys, tokens and CAs are still accepted.
 *
 * The controller acknowledges each rotation step by sending a check (Federation.SecretsCheck). After its first check,
 * the Secrets are treated as stale in every unacknowledged step, so a rotation waits for a controller that is slow or
 * down.
 */
import {
  Empty,
  type FederationTrust,
  SecretsStatus,
  SecretsStatusRequest,
  StaleSecretsReport,
  StaleSecretsReportRequest,
} from '#codec'
import type { CallOperation } from '#endpoints'
import { type ReadTx, TRUST_OBSERVATIONS } from '#state'
import { runningRotation } from '../rotation/rotation-record.ts'
import type { TrustCore } from '../trust-core.ts'
import { secretsCheckError } from './errors.ts'

/** The key of the controller's last check in the `trustSecrets` table, which is not replicated. */
const CHECK = TRUST_OBSERVATIONS.kubernetesSecrets
const MAX_STALE_SECRETS = 16
/** Maximum length of a Secret's name or a step. The primary rejects trust reports with longer names. */
const MAX_TEXT_LENGTH = 256
const UNCHECKED = 'the controller has not checked the Secrets yet (see `hanse k8s status`)'

function stepOf(trust: FederationTrust | undefined): string {
  const rotation = runningRotation(trust)
  return rotation === undefined ? '' : `${rotation.ID}/${rotation.Done}`
}

function statusOf(tx: ReadTx): SecretsStatus {
  const trust = tx.federationTrust()
  const stored = tx.trustSecrets.get(CHECK)
  return SecretsStatus.of({
    Rotation: trust?.Rotation ?? null,
    Step: stepOf(trust),
    Check: stored === undefined ? null : StaleSecretsReport.fromJson(JSON.parse(stored), '', { unknownKeys: 'skip' }),
  })
}

function staleSecrets({ Step, Check }: SecretsStatus): readonly string[] {
  if (Check === null || Step === '') return []
  return Check.Step === Step ? (Check.StaleSecrets ?? []) : [UNCHECKED]
}

/** Whether this datacenter has a controller that has not declined to rotate the local CA. */
export const controllerRotatesLocalCa = (tx: ReadTx): boolean => statusOf(tx).Check?.KeepsLocalCA === false

export const secretsStatusOperation: CallOperation<SecretsStatusRequest, SecretsStatus> = {
  name: 'Federation.SecretsStatus',
  access: 'call',
  args: SecretsStatusRequest,
  reply: SecretsStatus,
  scope: 'here',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
  run: async ({ state }) => state.read(statusOf).value,
}

export const reportStaleSecretsOperation: CallOperation<StaleSecretsReportRequest, Empty> = {
  name: 'Federation.SecretsCheck',
  access: 'write',
  args: StaleSecretsReportRequest,
  reply: Empty,
  scope: 'here',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
  async run({ state }, { Step, StaleSecrets, KeepsLocalCA, Forget }) {
    const stale = StaleSecrets ?? []
    const isInvalid = (text: string) => text.length > MAX_TEXT_LENGTH || /\p{Cc}/u.test(text)
    if (stale.length > MAX_STALE_SECRETS || [Step, ...stale].some(isInvalid))
      throw secretsCheckError('SECRETS_CHECK_INVALID', { secrets: MAX_STALE_SECRETS, length: MAX_TEXT_LENGTH })
    const text = JSON.stringify(StaleSecretsReport.toJson({ Step, StaleSecrets: stale, KeepsLocalCA }))
    await state.write((tx) => (Forget ? tx.deleteTrustSecret(CHECK) : tx.putTrustSecret(CHECK, text)))
    return Empty.of()
  },
}

/** Registers the operations, and adds the stale Secrets to this datacenter's reports. */
export function setUpStaleSecretsCheck(core: TrustCore): void {
  core.addOperations(secretsStatusOperation, reportStaleSecretsOperation)
  core.contributeStaleSecrets(() => staleSecrets(core.dependencies.state.read(statusOf).value))
}
