/**
 * Errors of the RPC with which the Kubernetes controller reports outdated Secrets during a rotation.
 */
import { errorTable } from '#base'

export const secretsCheckError = errorTable({
  SECRETS_CHECK_INVALID: {
    status: 400,
    message: ({ secrets, length }: { secrets: number; length: number }) =>
      `Invalid report of outdated Kubernetes Secrets: the request may list at most ${secrets} Secrets, and each value must be one line of at most ${length} characters`,
  },
})
