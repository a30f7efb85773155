/**
 * Errors in generating Envoy's xDS and bootstrap configuration.
 */
import { errorTable } from '#base'

export const xdsError = errorTable({
  XDS_MESSAGE_INVALID: {
    status: 400,
    message: ({ name, problem }: { name: string; problem: string }) =>
      `Failed to encode Envoy message "${name}": ${problem}`,
    hint: () => "check the fields against Envoy's documentation for this message",
  },
  BOOTSTRAP_SETTING: {
    status: 400,
    message: ({ key, problem }: { key: string; problem: string }) =>
      `Invalid Envoy bootstrap setting "${key}": ${problem}`,
    hint: () => 'correct the setting in the `Config` of the proxy or of the proxy-defaults config entry',
  },
})
