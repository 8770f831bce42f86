/** The prefix of the branch in every Via that the cluster adds. */
export const ownBranch = 'z9hG4bKsr';
