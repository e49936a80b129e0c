/** The help for a command that does its work in its own process, and sends no request to a manager. */
export interface ProcessHelp {
  readonly name: string
  readonly usage: string
  readonly summary: string
  /** Each option with its placeholder, and its explanation. */
  readonly options: readonly (readonly [option: string, meaning: string])[]
}
