/*
 * Plays the RTP of many callers on loopback, and measures how late the packets of the other side are.
 *
 *     rtp-load WARM_UP_MS MEASURE_MS OWN_PORT:REMOTE_PORT...
 *
 * Each caller sends PCMU every 20 ms, and the callers are spread over that time. The kernel stamps the arrival of each
 * packet, so a delay of this program does not count as lateness. The program prints "measuring" after the warm-up, and at the
 * end "result PACKETS LOUD_PACKETS P99_US MAX_US".
 */
#include <arpa/inet.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

enum { frame_ms = 20, frame_samples = 160, header_bytes = 12, us_per_sample = 125, loud_sample = 0x20 };

struct caller {
  int socket;
  uint32_t sent, first_timestamp;
  /* For each packet, the time of its arrival minus the time in its RTP timestamp. */
  int64_t *offsets_us;
  int count;
};

static int packets_each_max;
static long loud_packets;

static void fail(const char *what) {
  perror(what);
  exit(1);
}

static int open_socket(const char *ports) {
  unsigned short own, remote;
  if (sscanf(ports, "%hu:%hu", &own, &remote) != 2) fail(ports);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(own), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  int on = 1, opened = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  if (setsockopt(opened, SOL_SOCKET, SO_TIMESTAMP, &on, sizeof on) < 0) fail("SO_TIMESTAMP");
  if (bind(opened, (struct sockaddr *)&address, sizeof address) < 0) fail("bind");
  address.sin_port = htons(remote);
  if (connect(opened, (struct sockaddr *)&address, sizeof address) < 0) fail("connect");
  return opened;
}

static void send_frame(struct caller *caller) {
  uint32_t number = caller->sent++;
  uint32_t header[] = {htonl(0x80000000 | (number & 0xffff)), htonl(number * frame_samples), htonl(caller->socket)};
  uint8_t packet[header_bytes + frame_samples];
  memcpy(packet, header, header_bytes);
  memset(packet + header_bytes, loud_sample, frame_samples);
  send(caller->socket, packet, sizeof packet, 0);
}

static void receive_frames(struct caller *caller, int is_measuring) {
  for (;;) {
    uint32_t packet[512];
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct timeval))];
    struct iovec part = {packet, sizeof packet};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
    ssize_t length = recvmsg(caller->socket, &message, 0);
    if (length < 0) return;
    if (!is_measuring || length != header_bytes + frame_samples || caller->count == packets_each_max) continue;
    struct timeval arrival;
    memcpy(&arrival, CMSG_DATA(CMSG_FIRSTHDR(&message)), sizeof arrival);
    uint32_t timestamp = ntohl(packet[1]);
    if (caller->count == 0) caller->first_timestamp = timestamp;
    int64_t due_us = (int64_t)(int32_t)(timestamp - caller->first_timestamp) * us_per_sample;
    caller->offsets_us[caller->count++] = arrival.tv_sec * 1000000LL + arrival.tv_usec - due_us;
    /* Silence is 0xff or 0x7f in each sample. */
    loud_packets += (packet[header_bytes / 4] & 0x7f7f7f7f) != 0x7f7f7f7f;
  }
}

static int ascending(const void *one, const void *other) {
  int64_t difference = *(const int64_t *)one - *(const int64_t *)other;
  return (difference > 0) - (difference < 0);
}

/* The most punctual packet of a call defines the schedule of that call. */
static void print_result(const struct caller *callers, int caller_count) {
  int64_t *late_us = calloc((size_t)caller_count * packets_each_max, sizeof *late_us);
  long count = 0;
  for (const struct caller *caller = callers; caller < callers + caller_count; caller++) {
    qsort(caller->offsets_us, caller->count, sizeof *late_us, ascending);
    for (int at = 0; at < caller->count; at++) late_us[count++] = caller->offsets_us[at] - caller->offsets_us[0];
  }
  qsort(late_us, count, sizeof *late_us, ascending);
  printf("result %ld %ld %ld %ld\n", count, loud_packets, (long)late_us[count * 99 / 100], (long)late_us[count > 0 ? count - 1 : 0]);
}

int main(int argc, char **argv) {
  if (argc < 4) return fputs("usage: rtp-load WARM_UP_MS MEASURE_MS OWN_PORT:REMOTE_PORT...\n", stderr), 2;
  int warm_up_ms = atoi(argv[1]), measure_ms = atoi(argv[2]), caller_count = argc - 3;
  packets_each_max = 2 * (measure_ms / frame_ms + 1);
  struct caller *callers = calloc(caller_count, sizeof *callers);
  for (int at = 0; at < caller_count; at++) {
    callers[at].socket = open_socket(argv[3 + at]);
    callers[at].offsets_us = calloc(packets_each_max, sizeof(int64_t));
  }
  setvbuf(stdout, NULL, _IOLBF, 0);
  struct timespec next;
  clock_gettime(CLOCK_MONOTONIC, &next);
  for (int ms = 0; ms < warm_up_ms + measure_ms; ms++) {
    if (ms == warm_up_ms) puts("measuring");
    for (int at = ms % frame_ms; at < caller_count; at += frame_ms) {
      send_frame(&callers[at]);
      receive_frames(&callers[at], ms >= warm_up_ms);
    }
    next.tv_nsec += 1000000;
    next.tv_sec += next.tv_nsec / 1000000000;
    next.tv_nsec %= 1000000000;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &next, NULL);
  }
  print_result(callers, caller_count);
  return 0;
}
