import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Block, blocks } from './blocks.ts'

export interface FileStep {
  readonly line: number
  readonly file: string
  readonly text: string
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
  if (file !== undefined) return [{ line, file, text: `${text}\n` }]
  const [keyword, prompt = 'server'] = flags
  if (keyword === 'no-run') return []
  if (keyword === 'prompt') return [{ line, prompt, code: text }]
  if (keyword === 'output') return [{ line, prompt, output: text }]
  if (language === 'sh') return [{ line, command: text, shown: '' }]
  return language === 'console' ? readTranscript(block) : []
}

/** `<!-- follow: PAGE until HEADING -->` takes the steps of another page, up to a heading or to its end. */
function readFollowedSteps(page: string): readonly Step[] {
  return [...page.matchAll(/^<!-- follow: (\S+)(?: until (.+))? -->$/gm)].flatMap(({ 1: path, 2: heading, index }) => {
    const followed = readFileSync(resolve(import.meta.dirname, '../..', path!), 'utf8')
    const end = heading === undefined ? followed.length : followed.indexOf(`# ${heading}\n`)
    if (end === -1) throw new Error(`${path} has no heading '${heading}'`)
    const line = page.slice(0, index).split('\n').length
    return stepsOf(followed.slice(0, end)).map((step) => ({ ...step, line }))
  })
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
