// This module answers each call, and writes one session value for each HTTP request.
export const createApplication = () => ({
  sip(request) {
    if (request.method === 'INVITE') request.accept();
  },
  http({ session, target }) {
    session.set('count', (session.get('count') ?? 0) + 1);
    return { status: 200, body: `hello, ${target.split('=')[1]}\n` };
  },
  resumed() {},
});
