import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Block, blocks } from './blocks.ts'

export interface FileStep {
  readonly line: number
  readonly file: string
  readonly text: string
  /** Whether the text is a change of the file: `diff server.ts`. */
  readonly isDiff: boolean
}

export interface CommandStep {
  readonly line: number
  readonly command: string
  /** The output that the page shows. Empty if the page shows none. */
  readonly shown: string
}

/** Code that the reader types at one of Node's prompts: `js prompt worker`. */
export interface PromptStep {
  readonly line: number
  readonly prompt: string
  readonly code: string
}

/** What a prompt prints: `text output worker`. */
export interface OutputStep {
  readonly line: number
  readonly prompt: string
  readonly output: string
}

/** One thing that the reader of a page does. */
export type Step = FileStep | CommandStep | PromptStep | OutputStep

const KEYWORDS: readonly (string | undefined)[] = ['no-run', 'prompt', 'output']

/** The word after the language of a block names a file: `js server.mjs`. */
export const fileNameOf = ({ flags: [first] }: Block): string | undefined =>
  KEYWORDS.includes(first) ? undefined : first

/** A command begins with `$ `, and continues after a backslash. The lines up to the next command are its output. */
function readTranscript({ text, line }: Block): readonly CommandStep[] {
  return [...text.matchAll(/^\$ ((?:.*\\\n)*.*)((?:\n(?!\$ ).*)*)/gm)].map(({ 1: command, 2: shown, index }) => ({
    line: line + text.slice(0, index).split('\n').length - 1,
    command: command!,
    shown: shown!.trim(),
  }))
}

function readBlock(block: Block): readonly Step[] {
  const { language, flags, text, line } = block
  const file = fileNameOf(block)
  if (file !== undefined) return [{ line, file, text: `${text}\n`, isDiff: language === 'diff' }]
  const [keyword, prompt = 'server'] = flags
  if (keyword === 'no-run') return []
  if (keyword === 'prompt') return [{ line, prompt, code: text }]
  if (keyword === 'output') return [{ line, prompt, output: text }]
  if (language === 'sh') return [{ line, command: text, shown: '' }]
  return language === 'console' ? readTranscript(block) : []
}

function findHeading(page: string, heading: string | undefined): number | undefined {
  if (heading === undefined) return undefined
  const index = page.indexOf(`# ${heading}\n`)
  if (index === -1) throw new Error(`the followed page has no heading '${heading}'`)
  return index
}

/** `<!-- follow: PAGE from HEADING until HEADING -->` takes the steps of another page. Both headings are optional. */
function readFollowedSteps(page: string): readonly Step[] {
  const comments = [...page.matchAll(/^<!-- follow: (\S+)(?: from (.+?))?(?: until (.+))? -->$/gm)]
  return comments.flatMap(({ 1: path, 2: firstHeading, 3: endHeading, index }) => {
    const followed = readFileSync(resolve(import.meta.dirname, '../..', path!), 'utf8')
    const section = followed.slice(findHeading(followed, firstHeading), findHeading(followed, endHeading))
    const line = page.slice(0, index).split('\n').length
    return stepsOf(section).map((step) => ({ ...step, line }))
  })
}

/** Returns the text of a file after a step that writes or changes it. */
export function applyFileStep(previousText: string, { line, file, text, isDiff }: FileStep): string {
  if (!isDiff) return text
  const oldLines = text.replaceAll(/^\+.*\n|^[ -]/gm, '')
  const newLines = text.replaceAll(/^-.*\n|^[ +]/gm, '')
  if (!previousText.includes(oldLines)) throw new Error(`line ${line}: ${file} lacks these lines:\n${oldLines}`)
  return previousText.replace(oldLines, () => newLines)
}

/** The files and commands of a page, in order. `<!-- test: COMMAND -->` is a command that the reader does not see. */
export function stepsOf(page: string): readonly Step[] {
  const hidden = [...page.matchAll(/^<!-- test:\s(.*?)\s-->$/gms)].map(({ 1: command, index }) => ({
    line: page.slice(0, index).split('\n').length,
    command: command!,
    shown: '',
  }))
  return [...blocks(page).flatMap(readBlock), ...hidden, ...readFollowedSteps(page)].sort((a, b) => a.line - b.line)
}
