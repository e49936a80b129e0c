/** What this manager signs the certificates of workers with. */
export type IssueFrom = 'intermediate' | 'root'
