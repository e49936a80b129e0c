/** The part of a manager that works with the application's own HTTP server. */
export interface ManagerHttp {
  /** The option `url` in its normal form; null without it. */
  readonly url: string | null
}
