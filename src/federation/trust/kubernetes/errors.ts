/**
 * Errors of the check of a datacenter's Kubernetes Secrets.
 */
import { errorTable } from '#base'

export const secretsCheckError = errorTable({
  SECRETS_CHECK_INVALID: {
    status: 400,
    message: ({ secrets, length }: { secrets: number; length: number }) =>
      `Invalid check of Kubernetes Secrets: it may list ${secrets} Secrets, and each text must be one line of at most ${length} characters`,
  },
})
