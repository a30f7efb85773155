/**
 * The last line of a status that prints only root causes.
 */

/** Returns the line, or none if nothing was omitted. */
export const omittedConsequences = (count: number): readonly string[] =>
  count === 0
    ? []
    : [`Not shown: ${count} that ${count === 1 ? 'follows' : 'follow'} from the above. Use -format=json to see all.`]
