/**
 * Maps the repository's Markdown files to the site's pages.
 */

/** Returns the site's address for a path or a relative link, which may have an anchor. */
export const htmlPathOf = (address: string): string =>
  address.replace(/(?<=^|\/)README\.md(?=#|$)/, 'index.md').replace(/\.md(?=#|$)/, '.html')
