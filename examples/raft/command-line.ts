import { describeError } from './http.ts'

/** Runs a program with the arguments of the process. An error ends the process, with one line in place of a stack. */
export async function runProgram(program: (args: string[]) => Promise<void>): Promise<void> {
  try {
    await program(process.argv.slice(2))
  } catch (error) {
    console.error(describeError(error))
    process.exit(1)
  }
}
