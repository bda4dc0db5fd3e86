// Relays TURN channels (RFC 8656, section 12) in the network driver. Run ./build after a change.
//
// The program decides nothing. It rewrites the packets for which the server has stored a rule, while their slot has time and bytes
// left. Every other packet goes on unchanged, and so reaches the server: fragments, IP options, extension headers, VLAN tags, packets
// that are too long for their path, and all that is malformed.
//
// Without CAP_PERFMON, older verifiers restrict the program in three ways. tests/scripts/kernels tries them.
// * Packets are read and written by helpers only.
// * No loop may remain, because the verifier also follows mispredicted branches, on which a loop never ends.
// * The stack is written in words of 64 bits only: Linux 6.1 takes a second, narrower store into a word for damage to a pointer.

typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;
typedef unsigned long long u64;

#define SECTION(name) __attribute__((section(name), used))
#define INLINE static inline __attribute__((always_inline))
#define VOLATILE(field) (*(volatile typeof(field) *)&(field))
// Hides from the compiler what it knows of a value.
#define OPAQUE(value) asm volatile("" : "+r"(value))
#define swap16(value) __builtin_bswap16(value)

// The kernel's interface (linux/bpf.h).

enum { XDP_DROP = 1, XDP_PASS = 2, XDP_TX = 3 };
enum { MAP_TYPE_HASH = 1, MAP_TYPE_ARRAY = 2, F_NO_PREALLOC = 1, F_MMAPABLE = 1024 };

struct xdp_md { u32 data, data_end, data_meta, ingress_ifindex; };
struct map { u32 type, key_size, value_size, max_entries, flags; };

static void *(*const map_lookup_elem)(void *map, const void *key) = (void *)1;
static u32 (*const get_prandom_u32)(void) = (void *)7;
static long (*const csum_diff)(void *from, u32 from_len, void *to, u32 to_len, u32 seed) = (void *)28;
static long (*const xdp_adjust_head)(struct xdp_md *frame, int delta) = (void *)44;
static long (*const xdp_adjust_tail)(struct xdp_md *frame, int delta) = (void *)65;
static u64 (*const ktime_get_coarse_ns)(void) = (void *)160;
static u64 (*const xdp_get_buff_len)(struct xdp_md *frame) = (void *)188;
static long (*const xdp_load_bytes)(struct xdp_md *frame, u32 offset, void *to, u32 len) = (void *)189;
static long (*const xdp_store_bytes)(struct xdp_md *frame, u32 offset, void *from, u32 len) = (void *)190;

// The server's interface. src/linux/layout.rs has the same structures, and describes their fields.

enum { INSIDE = 0, IPV4 = 4, IPV6 = 6 };
enum { TO_PEER = 0, TO_CLIENT = 1 };

struct flow {
    u32 source[4], destination[4];
    u16 source_port, destination_port, channel, version;
};

struct next_hop {
    u32 device, mtu;
    u16 destination_mac[3], source_mac[3];
};

struct rule {
    struct flow out;
    u64 holder[2];
    u32 slot, generation, direction;
    struct next_hop next_hop;
};

struct slot {
    u64 until_ns, max_bytes, bytes[2], packets[2];
    u32 generation, is_seen[2], unused;
};

// The server sets the sizes.
struct map rules SECTION("maps") = {MAP_TYPE_HASH, sizeof(struct flow), sizeof(struct rule), 1, F_NO_PREALLOC};
struct map slots SECTION("maps") = {MAP_TYPE_ARRAY, sizeof(u32), sizeof(struct slot), 1, F_MMAPABLE};

char license_name[] SECTION("license") = "MIT OR Apache-2.0";
char origin_text[] SECTION("origin") = ORIGIN;

// The wire. All fields are in network order.

enum { ETHER_IPV4 = 0x0800, ETHER_IPV6 = 0x86DD, PROTOCOL_UDP = 17, HOP_LIMIT = 64 };
// A longer frame may be in several buffers, which not every driver can send.
enum { MAX_FRAME_LEN = 1514 };
enum { IPV4_WITHOUT_OPTIONS = 0x45, FRAGMENT_BITS = 0x3FFF, MAX_CHANNEL_PADDING = 3, SUM_CHUNK_LEN = 128 };

struct ethernet { u16 destination[3], source[3], type; };
struct udp { u16 source_port, destination_port, len, checksum; };
struct channel_header { u16 number, len; };

struct ipv4 {
    u8 version, service;
    u16 len, id, fragment;
    u8 hop_limit, protocol;
    u16 checksum;
    u32 source, destination;
};

struct ipv6 {
    u8 version, label[3];
    u16 payload_len;
    u8 protocol, hop_limit;
    u32 source[4], destination[4];
};

// A received datagram.
struct datagram {
    struct flow flow;
    struct ethernet ethernet;
    struct udp udp;
    // Zero unless the datagram is ChannelData.
    struct channel_header channel;
    u32 frame_len, payload_offset, payload_len;
};

// Helpers get copies in whole words. The structures themselves then need no address, and the compiler keeps their fields apart.

enum { MAX_WORDS = (sizeof(struct ipv6) + sizeof(struct udp)) / 8 };

INLINE void copy_to_words(u64 *words, const void *from, u32 len) {
    u64 padded[MAX_WORDS] = {0};
    __builtin_memcpy(padded, from, len);
#pragma unroll
    for (u32 word = 0; word < MAX_WORDS; word++)
        if (word * 8 < len)
            VOLATILE(words[word]) = padded[word];
}

INLINE long load(struct xdp_md *frame, u32 offset, void *to, u32 len) {
    u64 words[MAX_WORDS];
    copy_to_words(words, to, len);
    long error = xdp_load_bytes(frame, offset, words, len);
    __builtin_memcpy(to, words, len);
    return error;
}

INLINE long store(struct xdp_md *frame, u32 offset, const void *from, u32 len) {
    u64 words[MAX_WORDS];
    copy_to_words(words, from, len);
    return xdp_store_bytes(frame, offset, words, len);
}

INLINE struct rule *rule_of(const struct flow *flow) {
    u64 words[MAX_WORDS];
    copy_to_words(words, flow, sizeof(*flow));
    return map_lookup_elem(&rules, words);
}

// Checksums (RFC 1071).

INLINE u16 fold(u64 sum) {
    sum = (sum & 0xFFFFFFFF) + (sum >> 32);
    sum = (sum & 0xFFFF) + (sum >> 16);
    sum = (sum & 0xFFFF) + (sum >> 16);
    return sum + (sum >> 16);
}

INLINE u16 ipv4_sum(const struct ipv4 *ip) {
    u64 words = (ip->version | ip->service << 8) + ip->len + ip->id + ip->fragment + (ip->hop_limit | ip->protocol << 8);
    return fold(words + ip->checksum + ip->source + ip->destination);
}

INLINE u64 pseudo_header_sum(const struct flow *flow, u16 udp_len) {
    u64 sum = swap16(PROTOCOL_UDP) + udp_len;
    for (int word = 0; word < 4; word++)
        sum += (u64)flow->source[word] + flow->destination[word];
    return sum;
}

INLINE u64 headers_sum(const struct flow *flow, const struct udp *udp, const struct channel_header *channel) {
    u64 sum = pseudo_header_sum(flow, udp->len) + udp->source_port + udp->destination_port + udp->len + udp->checksum;
    return sum + channel->number + channel->len;
}

INLINE u16 read_sum(struct xdp_md *frame, u32 offset, u64 len) {
    u32 sum = 0;
#pragma unroll
    for (u32 start = 0; start < MAX_FRAME_LEN; start += SUM_CHUNK_LEN) {
        u64 chunk[SUM_CHUNK_LEN / 8] = {0};
        long long last = len - start - 1;
        OPAQUE(last);
        if (last < 0)
            break;
        // All bits are set if the payload goes on behind this chunk. Older verifiers follow a mask, but not every comparison.
        last |= (SUM_CHUNK_LEN - 1 - last) >> 63;
        // Linux 6.12 only accepts the length if the compiler keeps the mask.
        OPAQUE(last);
        xdp_load_bytes(frame, offset + start, chunk, (last & (SUM_CHUNK_LEN - 1)) + 1);
        sum = csum_diff(0, 0, chunk, sizeof(chunk), sum);
    }
    return fold(sum);
}

// The sum of the payload follows from the sender's checksum, so that the receiver still detects a payload that was damaged on its way
// here. The payload is read only if there is no checksum, or if the sender has left it to a virtual network card that never computed it.
INLINE u16 payload_sum(struct xdp_md *frame, const struct datagram *in) {
    if (in->udp.checksum == 0 || in->udp.checksum == fold(pseudo_header_sum(&in->flow, in->udp.len)))
        return read_sum(frame, in->payload_offset, in->payload_len);
    return ~fold(headers_sum(&in->flow, &in->udp, &in->channel));
}

// Reading. Each function returns whether the frame is a whole, plain datagram.

INLINE int read_ipv4(struct xdp_md *frame, struct datagram *in) {
    struct { struct ipv4 ip; struct udp udp; } head = {0};
    if (load(frame, sizeof(struct ethernet), &head, sizeof(head)) || head.ip.protocol != PROTOCOL_UDP)
        return 0;
    in->flow.version = IPV4;
    in->flow.source[0] = head.ip.source;
    in->flow.destination[0] = head.ip.destination;
    in->udp = head.udp;
    in->payload_offset = sizeof(struct ethernet) + sizeof(head);
    return head.ip.version == IPV4_WITHOUT_OPTIONS && !(head.ip.fragment & swap16(FRAGMENT_BITS)) &&
           swap16(head.ip.len) == sizeof(head.ip) + swap16(head.udp.len) && ipv4_sum(&head.ip) == 0xFFFF;
}

INLINE int read_ipv6(struct xdp_md *frame, struct datagram *in) {
    struct { struct ipv6 ip; struct udp udp; } head = {0};
    if (load(frame, sizeof(struct ethernet), &head, sizeof(head)) || head.ip.protocol != PROTOCOL_UDP)
        return 0;
    in->flow.version = IPV6;
    __builtin_memcpy(in->flow.source, head.ip.source, sizeof(head.ip.source));
    __builtin_memcpy(in->flow.destination, head.ip.destination, sizeof(head.ip.destination));
    in->udp = head.udp;
    in->payload_offset = sizeof(struct ethernet) + sizeof(head);
    return head.ip.version >> 4 == IPV6 && head.ip.payload_len == head.udp.len && head.udp.checksum != 0;
}

INLINE int read_datagram(struct xdp_md *frame, struct datagram *in) {
    if (load(frame, 0, &in->ethernet, sizeof(in->ethernet)))
        return 0;
    u16 type = swap16(in->ethernet.type);
    if (!(type == ETHER_IPV4 ? read_ipv4(frame, in) : type == ETHER_IPV6 && read_ipv6(frame, in)))
        return 0;
    in->flow.source_port = in->udp.source_port;
    in->flow.destination_port = in->udp.destination_port;
    in->frame_len = xdp_get_buff_len(frame);
    in->payload_len = swap16(in->udp.len) - sizeof(struct udp);
    return swap16(in->udp.len) >= sizeof(struct udp) && in->payload_offset + in->payload_len <= in->frame_len &&
           in->frame_len <= MAX_FRAME_LEN;
}

// Reads the ChannelData header, if the datagram has a correct one. The padding has to be zeros, which do not change the checksum.
INLINE int read_channel(struct xdp_md *frame, const struct datagram *in, struct channel_header *header) {
    if (in->payload_len < sizeof(*header) || load(frame, in->payload_offset, header, sizeof(*header)))
        return 0;
    u32 padding_len = in->payload_len - sizeof(*header) - swap16(header->len), last = 0;
    if (swap16(header->number) >> 14 != 1 || padding_len > MAX_CHANNEL_PADDING)
        return 0;
    if (padding_len == 0)
        return 1;
    load(frame, in->payload_offset + in->payload_len - sizeof(last), &last, sizeof(last));
    return last >> (32 - 8 * padding_len) == 0;
}

// The rule for a client's ChannelData, whose header is then no longer part of the payload, or the rule for a peer's datagram.
INLINE struct rule *find_rule(struct xdp_md *frame, struct datagram *in) {
    struct channel_header header = {0};
    if (read_channel(frame, in, &header)) {
        in->flow.channel = header.number;
        struct rule *rule = rule_of(&in->flow);
        if (rule) {
            in->channel = header;
            in->payload_offset += sizeof(header);
            in->payload_len = swap16(header.len);
            return rule;
        }
        in->flow.channel = 0;
    }
    return rule_of(&in->flow);
}

// Slots.

INLINE struct slot *slot_of(const struct rule *rule) {
    // The key is the lower half.
    u64 index = rule->slot;
    struct slot *slot = map_lookup_elem(&slots, &index);
    return slot && VOLATILE(slot->generation) == rule->generation ? slot : 0;
}

INLINE int allows(struct slot *slot, u64 now_ns, u32 len) {
    u64 bytes = VOLATILE(slot->bytes[TO_PEER]) + VOLATILE(slot->bytes[TO_CLIENT]) + len;
    return now_ns < VOLATILE(slot->until_ns) && bytes <= VOLATILE(slot->max_bytes);
}

INLINE void count(struct slot *slot, u32 direction, u32 len) {
    __sync_fetch_and_add(&slot->bytes[direction & 1], len);
    __sync_fetch_and_add(&slot->packets[direction & 1], 1);
}

// Writing.

INLINE u32 ip_header_len(const struct flow *flow) { return flow->version == IPV4 ? sizeof(struct ipv4) : sizeof(struct ipv6); }

INLINE u32 udp_len(const struct flow *flow, u32 payload_len) {
    return sizeof(struct udp) + (flow->channel ? sizeof(struct channel_header) : 0) + payload_len;
}

// True if the packet can leave by the device on which it has arrived, and was addressed to that device.
INLINE int can_send(struct xdp_md *frame, const struct datagram *in, const struct rule *rule) {
    const struct next_hop *hop = &rule->next_hop;
    u32 len = ip_header_len(&rule->out) + udp_len(&rule->out, in->payload_len);
    const u16 *mac = in->ethernet.destination;
    return hop->device == frame->ingress_ifindex && len <= hop->mtu && len + sizeof(struct ethernet) <= MAX_FRAME_LEN &&
           mac[0] == hop->source_mac[0] && mac[1] == hop->source_mac[1] && mac[2] == hop->source_mac[2];
}

INLINE long write_ip(struct xdp_md *frame, const struct flow *out, u32 udp_len) {
    if (out->version == IPV4) {
        // Routers may fragment it, as they may the server's own packets.
        struct ipv4 ip = {.version = IPV4_WITHOUT_OPTIONS, .len = swap16(sizeof(ip) + udp_len), .id = get_prandom_u32(),
                          .hop_limit = HOP_LIMIT, .protocol = PROTOCOL_UDP, .source = out->source[0], .destination = out->destination[0]};
        ip.checksum = ~ipv4_sum(&ip);
        return store(frame, sizeof(struct ethernet), &ip, sizeof(ip));
    }
    struct ipv6 ip = {.version = IPV6 << 4, .payload_len = swap16(udp_len), .protocol = PROTOCOL_UDP, .hop_limit = HOP_LIMIT};
    __builtin_memcpy(ip.source, out->source, sizeof(ip.source));
    __builtin_memcpy(ip.destination, out->destination, sizeof(ip.destination));
    return store(frame, sizeof(struct ethernet), &ip, sizeof(ip));
}

// Replaces the headers in front of the payload. `sum` is the payload's checksum.
INLINE int rewrite(struct xdp_md *frame, const struct datagram *in, const struct rule *rule, u16 sum) {
    const struct flow *out = &rule->out;
    u32 len = udp_len(out, in->payload_len), udp_offset = sizeof(struct ethernet) + ip_header_len(out);
    struct { struct udp udp; struct channel_header channel; } head = {
        {out->source_port, out->destination_port, swap16(len), 0},
        {out->channel, out->channel ? swap16(in->payload_len) : 0},
    };
    u16 checksum = ~fold(headers_sum(out, &head.udp, &head.channel) + sum);
    head.udp.checksum = checksum ? checksum : 0xFFFF;

    struct ethernet ethernet = {.type = swap16(out->version == IPV4 ? ETHER_IPV4 : ETHER_IPV6)};
    __builtin_memcpy(ethernet.destination, rule->next_hop.destination_mac, sizeof(ethernet.destination));
    __builtin_memcpy(ethernet.source, rule->next_hop.source_mac, sizeof(ethernet.source));

    // A driver may have no room in front of the frame. Up to here the frame is unchanged.
    if (xdp_adjust_head(frame, in->payload_offset - (udp_offset + len - in->payload_len)))
        return XDP_PASS;
    int trailer_len = in->frame_len - in->payload_offset - in->payload_len;
    long error = trailer_len ? xdp_adjust_tail(frame, -trailer_len) : 0;
    error |= store(frame, 0, &ethernet, sizeof(ethernet));
    error |= write_ip(frame, out, len);
    if (out->channel)
        error |= store(frame, udp_offset, &head, sizeof(head));
    else
        error |= store(frame, udp_offset, &head.udp, sizeof(head.udp));
    return error ? XDP_DROP : XDP_TX;
}

SECTION("xdp.frags") int meetpoint_relay(struct xdp_md *frame) {
    struct datagram in = {0};
    if (!read_datagram(frame, &in))
        return XDP_PASS;
    struct rule *first = find_rule(frame, &in), *last = first;
    struct slot *first_slot = first ? slot_of(first) : 0, *last_slot = first_slot;
    if (!first_slot)
        return XDP_PASS;
    u32 *is_seen = &first_slot->is_seen[first->direction & 1];
    if (!*is_seen)
        *is_seen = 1;

    // Between two clients of the server, the sender's rule leads to the receiver's.
    int is_inside = first->out.version == INSIDE;
    if (is_inside) {
        last = map_lookup_elem(&rules, &first->out);
        last_slot = last ? slot_of(last) : 0;
        if (!last_slot || last->holder[0] != first->holder[0] || last->holder[1] != first->holder[1])
            return XDP_PASS;
    }
    // Only a packet from the destination proves that its addresses on the wire are those of the server's socket. They differ if this
    // machine translates addresses or ports, or if the destination is reached through a tunnel.
    if (!last_slot->is_seen[~last->direction & 1] || !can_send(frame, &in, last))
        return XDP_PASS;

    // If the sum were computed after the following branches, Linux 6.18 without CAP_PERFMON would
    // verify it for each of their combinations, and exceed its limit on instructions.
    u64 sum = payload_sum(frame, &in);
    OPAQUE(sum);

    u64 now_ns = ktime_get_coarse_ns();
    if (!allows(first_slot, now_ns, in.payload_len) || (is_inside && !allows(last_slot, now_ns, in.payload_len)))
        return XDP_PASS;

    int action = rewrite(frame, &in, last, sum);
    if (action == XDP_TX) {
        count(first_slot, first->direction, in.payload_len);
        if (is_inside)
            count(last_slot, TO_CLIENT, in.payload_len);
    }
    return action;
}
