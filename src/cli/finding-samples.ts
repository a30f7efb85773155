/**
 * Shortens the findings of a large cluster for a terminal, so that a common fault does not hide a rare one.
 */
import type { Finding } from '#k8s-commands'

const MAX_SUBJECTS = 10
/** Of each level. */
const MAX_FINDINGS = 50
const EXAMPLES_OF_A_KIND = 3
/** Quoted text, and words that contain a digit or are part of a name. */
const NAMES = /"[^"]*"|[^\s"]*[\d/_][^\s"]*/g

/** Cuts the subject of a finding that many objects share. */
export function firstSubjects(what: string): string {
  const all = what.split(', ')
  if (all.length <= MAX_SUBJECTS) return what
  return `${all.slice(0, MAX_SUBJECTS).join(', ')} and ${all.length - MAX_SUBJECTS} more`
}

/** Returns all findings if they are few, and otherwise examples of each kind, in the same order. */
export function sampleFindings(findings: readonly Finding[]): readonly Finding[] {
  const ofLevel = (all: readonly Finding[]) => {
    if (all.length <= MAX_FINDINGS) return all
    const kinds = [...Map.groupBy(all, ({ code, text }) => code ?? text.slice(0, 200).replaceAll(NAMES, '')).values()]
    const rounds = Array.from({ length: EXAMPLES_OF_A_KIND }, (_, at) => kinds.flatMap((kind) => kind[at] ?? []))
    return rounds.flat().slice(0, MAX_FINDINGS)
  }
  const chosen = new Set([...Map.groupBy(findings, ({ level }) => level).values()].flatMap(ofLevel))
  return findings.filter((each) => chosen.has(each))
}
