/** The CA certificate with which a manager signs the certificates of workers. */
export type IssueFrom = 'intermediate' | 'root'
