/** The values that differ from run to run, each with the word that replaces it in a comparison. */
const VARYING: readonly (readonly [RegExp, string])[] = [
  [/\bSWM(TKN|KEY)-1-\S+/g, 'CREDENTIAL'],
  [/\b\d{4}-\d\d-\d\d(?:[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?|\b\d\d:\d\d:\d\d\b|\b\d{13}\b/g, 'TIME'],
  [/\b[0-9a-f]{20,64}\b/g, 'HEX'],
  [/\b(?:[0-9a-z]{25}){1,2}\b/g, 'ID'],
  [/\b\d+(?= connection\(s\))/g, 'COUNT'],
  // The short ids of `service logs` and `task ls`.
  [/^[0-9a-z]{8}(?= \| )/gm, 'ID'],
  [/(?<=^ID +)[0-9a-z]{8}(?= +[a-z]+ +(-|\d+) )/gm, 'ID'],
]

/** `token create` and `autolock on` print this on standard error. Pages leave it out. */
const ADVICE =
  /^It lets .+ join .+\n(?:.*\n)+?To end it before: .+|^After a restart the manager .+\nIt is not stored .+/gm

const normalize = (text: string): string =>
  VARYING.reduce((rest, [pattern, word]) => rest.replaceAll(pattern, word), text.replaceAll(ADVICE, ''))
    .split('\n')
    .map((line) => line.trim().replaceAll(/\s+/g, ' '))
    .filter((line) => line !== '')
    .map((line) => `${line}\n`)
    .join('')

/**
 * Whether a command has printed what its page shows. Ids, times, digests and the width of columns may differ.
 * `…` stands for any text in a line, and a line with only `…` for any number of lines.
 */
export function matchesShown(shown: string, printed: string): boolean {
  const pattern = normalize(shown)
    .replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
    .replaceAll(/^…\n/gm, '(?:.*\n)*?')
    .replaceAll('…', '.*')
  return new RegExp(`^${pattern}$`).test(normalize(printed))
}
