import { styleText } from 'node:util'

const hasColors = process.stdout.isTTY && process.stdout.hasColors()
const paint = (style: 'bold' | 'cyan', text: string): string => (hasColors ? styleText(style, text) : text)

export function printHeading(text: string): void {
  console.log(`\n${paint('bold', text)}`)
}

/** Prints a call, as an application writes it. */
export function printCall(code: string): void {
  console.log(paint('cyan', `  > ${code}`))
}

/** Prints something that this run has seen. */
export function printFact(label: string, text: string): void {
  console.log(`    ${label.padEnd(13)} ${text}`)
}

export const shorten = (text: string, length = 8): string => `${text.slice(0, length)}…`
