/**
 * Reports stored settings whose spelling a write would now reject. They come from earlier releases, from snapshots, or
 * from a primary that runs Consul.
 */
import { configEntryName, findConflictingSpellings } from '#codec'
import { findEntrySpellingProblems } from '#mesh'
import type { State } from '#state'
import type { FederationProblem } from './status.ts'

const MAX_REPORTED = 8
const MAX_MESSAGE_CHARACTERS = 1024

/** Memoized by record, because the diagnostics run every two seconds. */
const checked = new WeakMap<object, readonly string[]>()

function messagesOf(record: object, find: () => readonly string[]): readonly string[] {
  const messages = checked.get(record) ?? find().slice(0, 1)
  checked.set(record, messages)
  return messages
}

export function findAmbiguousSettingProblems(state: Pick<State, 'read'>): readonly FederationProblem[] {
  const { value: messages } = state.read((tx) => [
    ...tx.aclAuthMethods
      .all()
      .flatMap((method) =>
        messagesOf(method, () =>
          findConflictingSpellings(method.Config, 'Config').map((text) => `auth method "${method.Name}": ${text}`),
        ),
      ),
    ...[...tx.configEntries.ofKind('proxy-defaults'), ...tx.configEntries.ofKind('service-defaults')].flatMap((entry) =>
      messagesOf(entry, () =>
        [...findEntrySpellingProblems(entry)].map((text) => `${entry.Kind} "${configEntryName(entry)}": ${text}`),
      ),
    ),
  ])
  return messages.slice(0, MAX_REPORTED).map((message) => ({
    Code: 'SETTING_AMBIGUOUS',
    Message: message.slice(0, MAX_MESSAGE_CHARACTERS),
    Hint: 'write each field once, in its documented spelling. Until then, an extension with an ambiguous ProxyType applies to every kind of proxy that it could mean',
  }))
}
