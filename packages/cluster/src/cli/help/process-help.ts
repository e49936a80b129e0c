/** The help for a command that runs by itself and sends no request to a manager. */
export interface ProcessHelp {
  readonly name: string
  readonly usage: string
  readonly summary: string
  /** Each option with its placeholder, and its explanation. */
  readonly options: readonly (readonly [option: string, meaning: string])[]
}
