const TEXTS: Readonly<Record<string, (text: string) => string>> = {
  'no change': (text) => text,
  CRLF: (text) => text.replaceAll('\n', '\r\n'),
  CR: (text) => text.replaceAll('\n', '\r'),
  'no final line end': (text) => text.trimEnd(),
  'no line end between two blocks': (text) => text.replaceAll('-----\n-----', '----------'),
  'indentation and trailing spaces': (text) => text.replaceAll(/^.+$/gm, '\t  $& '),
  'no-break spaces': (text) => text.replaceAll(/^.+$/gm, '\u00a0$&'),
  'empty lines': (text) => `\n${text.replaceAll('\n', '\n\n')}`,
  'spaces for line ends': (text) => text.replaceAll('\n', ' '),
  'a BOM': (text) => `\ufeff${text}`,
  'a comment': (text) => `# production\n${text}`,
  'the quotes and escapes of JSON': (text) => JSON.stringify(text),
}

/** The ways in which editors, shells and variables change a text file, each with its name. */
export const MESSY_FILES: readonly (readonly [string, (text: string) => string | Uint8Array])[] = [
  ...Object.entries(TEXTS).map(([name, change]) => [`text with ${name}`, change] as const),
  ...Object.entries(TEXTS).map(
    ([name, change]) => [`bytes with ${name}`, (text: string) => Buffer.from(change(text))] as const,
  ),
  ['a comment in Latin-1', (text) => Buffer.concat([Buffer.from('# für Köln\n', 'latin1'), Buffer.from(text)])],
]

const wide = (text: string): Buffer => Buffer.from(text.replaceAll('\n', '\r\n'), 'utf16le')

/** The ways in which Windows PowerShell 5 and other programs save a text in UTF-16, each with its name. */
export const UTF16_FILES: readonly (readonly [string, (text: string) => Buffer])[] = [
  ['UTF-16LE', (text) => wide(`\ufeff${text}`)],
  ['UTF-16BE', (text) => wide(`\ufeff${text}`).swap16()],
  ['UTF-16 without a byte order mark', wide],
  ['UTF-16 after a line in UTF-8', (text) => Buffer.concat([Buffer.from('# production\n'), wide(text)])],
  ['UTF-16 before a line in UTF-8', (text) => Buffer.concat([wide(`\ufeff${text}`), Buffer.from('# production\n')])],
]
