#include "gossip/origin_petition.h"

#include "gossip/origin.h"

#include <string.h>

/* The texts appear in messages and in the log, so they must be as valid as those of a volume's record. */
static bool is_valid(const struct gossip_origin_petition *petition)
{
    struct gossip_origin origin = {.kind = gossip_origin_kind_of(petition->url)};

    memcpy(origin.url, petition->url, sizeof origin.url);
    memcpy(origin.endpoint, petition->endpoint, sizeof origin.endpoint);
    return gossip_origin_is_valid(&origin);
}

void gossip_origin_petition_code(struct replica_codec *c, struct gossip_origin_petition *petition)
{
    if (replica_codec_is_decoding(c))
        *petition = (struct gossip_origin_petition){.is_object = false};

    replica_codec_begin(c);
    replica_codec_id(c, &petition->id);
    replica_codec_text(c, petition->url, sizeof petition->url);
    replica_codec_text(c, petition->endpoint, sizeof petition->endpoint);
    replica_codec_bool(c, &petition->is_object);
    replica_codec_end(c);
    replica_codec_require(c, is_valid(petition));
}

void gossip_origin_petition_code_ruling(struct replica_codec *c, struct gossip_origin_ruling *ruling)
{
    if (replica_codec_is_decoding(c))
        *ruling = (struct gossip_origin_ruling){.code = 0};

    uint8_t error = (uint8_t)-ruling->code;
    replica_codec_begin(c);
    replica_codec_id(c, &ruling->id);
    replica_codec_uint(c, &error, UINT8_MAX);
    replica_codec_text(c, ruling->name, sizeof ruling->name);
    replica_codec_text(c, ruling->text, sizeof ruling->text);
    replica_codec_end(c);
    ruling->code = -error;
}
