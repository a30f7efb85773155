/**
 * The type of one line in the output of `hanse config explain`.
 */

/** One line of the explanation tree. The lines that follow at a greater depth are this line's children. */
export interface ExplanationLine {
  readonly Depth: number
  readonly Text: string
  /**
   * Where the behavior is configured: a config entry such as `service-router/api`, or the source service's upstream
   * settings. Empty for default behavior.
   */
  readonly Source: string
}
