// Two-beam contrast of dislocations, faults and small defects, and the distances that label lines.
// Lengths are px, and |g| = 1. SIDE and the sizes of the tables are defined in scenes.py.

constexpr int PIXELS = SIDE * SIDE;
constexpr float PI = 3.14159265f, POISSON = 0.31f;
constexpr float EDGE_FACTOR = 1 / (8 * PI * (1 - POISSON));
constexpr float LABEL_RADIUS_PX = 28;  // about the start of a segment
constexpr float HIDDEN = 0, UNSURE = 1;  // verdicts of labels.py

// The rows of the tables in specimens.py, foils.py and labels.py.
struct Optics {
    float n_segments, n_spheres, n_triangles, gx, gy, extinction, anomalous, absorption, n_rays;
    float convergence, core, bright, dark, cutoff, period, thickness, deviation, mode, is_plain;
};
struct Segment {
    float x0, y0, z0, x1, y1, z1, bx, by, bz;
};
struct Sphere {
    float x, y, z, radius, strain_x, strain_y, strain_z, absorption, phase, cosine, sine, aspect;
};
struct Triangle {
    float x0, y0, z0, x1, y1, z1, x2, y2, z2, jump;
};
struct Grain {
    float deviation, extinction_factor, dark_fraction;
};
struct Column {
    float top, thickness, upper_fraction;
    Grain upper, lower;
};
struct Chord {
    float x0, y0, x1, y1;
};
struct Mark {
    Chord core, ridge;
    float verdict;
};

// The results for one pixel.
struct Rendered {
    float with_lines, without_lines, absorbed, phase, squared_strain, in_particle, in_fault;
};
struct Distances {
    float core, ridge, unsure, angle;
};

// The slices of a column, with the derivative of g.u by depth in each.
struct Slices {
    float x, y, top, height, strain[SLICES];
};
// Real and imaginary parts of the direct and the diffracted beam.
struct Waves {
    float direct_re, direct_im, diffracted_re, diffracted_im;
};

// Add the strain of a straight segment in an isotropic, unbounded crystal (Mura's integral).
PART void add_segment(const Segment& s, const Optics& o, Slices& slices) {
    float mx = slices.x - 0.5f * (s.x0 + s.x1), my = slices.y - 0.5f * (s.y0 + s.y1);
    float far = (mx * mx + my * my) / (o.cutoff * o.cutoff);
    if (far >= 1 || s.bx * s.bx + s.by * s.by + s.bz * s.bz == 0) return;
    float taper = 1 - far * far * (3 - 2 * far);
    float tx = s.x1 - s.x0, ty = s.y1 - s.y0, tz = s.z1 - s.z0;
    float length = sqrtf(tx * tx + ty * ty + tz * tz) + 1e-6f;
    tx /= length, ty /= length, tz /= length;
    float bx = taper * s.bx, by = taper * s.by, bz = taper * s.bz;
    float cx = by * tz - bz * ty, cy = bz * tx - bx * tz, cz = bx * ty - by * tx;  // b x t
    float gb = o.gx * bx + o.gy * by, gc = o.gx * cx + o.gy * cy, gt = o.gx * tx + o.gy * ty;
    float rx = slices.x - s.x0, ry = slices.y - s.y0;
    for (int k = 0; k < SLICES; k++) {
        float rz = slices.top + (k + 0.5f) * slices.height - s.z0;
        float s0 = rx * tx + ry * ty + rz * tz, s1 = s0 - length;  // along it, from both ends
        float dx = rx - s0 * tx, dy = ry - s0 * ty, dz = rz - s0 * tz;  // across it
        float d2 = dx * dx + dy * dy + dz * dz + o.core * o.core, inverse = 1 / d2;
        float a = rsqrtf(d2 + s0 * s0), b = rsqrtf(d2 + s1 * s1), u = s0 * a, v = s1 * b;
        // Moments along the segment: i of 1 / r^3, and j of 3 / r^5.
        float i0 = (u - v) * inverse, i1 = b - a;
        float j1 = b * b * b - a * a * a, j2 = (u * u * u - v * v * v) * inverse;
        float j0 = (3 * i0 - j2) * inverse;
        float gd = o.gx * dx + o.gy * dy, vz = dz * i0 + tz * i1, vg = gd * i0 + gt * i1;
        float w = gd * dz * j0 + (gd * tz + gt * dz) * j1 + gt * tz * j2;
        slices.strain[k] += (gb * (tx * dy - ty * dx) * i0 + gc * vz) / (4 * PI) +
                            EDGE_FACTOR * ((dx * cx + dy * cy + dz * cz) * w - gc * vz - cz * vg);
    }
}

// Add the jump of a fault where the column meets it; return whether it does.
PART bool add_fault(const Triangle& t, Slices& slices) {
    float ax = t.x1 - t.x0, ay = t.y1 - t.y0, bx = t.x2 - t.x0, by = t.y2 - t.y0;
    float area = ax * by - ay * bx, dx = slices.x - t.x0, dy = slices.y - t.y0;
    if (fabsf(area) < 1e-4f) return false;
    float u = (dx * by - dy * bx) / area, v = (ax * dy - ay * dx) / area;
    if (u < 0 || v < 0 || u + v >= 1) return false;
    float level = (t.z0 + u * (t.z1 - t.z0) + v * (t.z2 - t.z0) - slices.top) / slices.height;
    if (level < 0 || level >= SLICES - 1) return false;
    int k = (int)level;
    slices.strain[k] += (1 - level + k) * t.jump / slices.height;
    slices.strain[k + 1] += (level - k) * t.jump / slices.height;
    return true;
}

// Add the strain, the absorption and the phase of a particle, a cavity or a tiny loop.
PART void add_sphere(const Sphere& s, Slices& slices, Rendered& result) {
    float dx = slices.x - s.x, dy = slices.y - s.y, r2 = s.radius * s.radius;
    float far = (dx * dx + dy * dy) / (36 * r2 + 25);
    if (far >= 1) return;
    float along = (dx * s.cosine + dy * s.sine) / s.aspect, across = dy * s.cosine - dx * s.sine;
    float inside = 1 - (along * along + across * across) / r2, chord = sqrtf(fmaxf(inside, 0));
    result.absorbed += s.absorption * chord;
    result.phase += s.phase * chord * s.radius;
    if (inside > -0.8f) result.in_particle = 1;  // with its rim
    float misfit = s.strain_x * dx + s.strain_y * dy + s.strain_z * s.radius;
    float amplitude = -3 * r2 * misfit * (1 - far) * (1 - far);
    if (amplitude == 0) return;
    float softening = 0.6f * r2 + 0.3f * slices.height * slices.height;
    for (int k = 0; k < SLICES; k++) {
        float z = slices.top + (k + 0.5f) * slices.height - s.z;
        float inverse = rsqrtf(dx * dx + dy * dy + z * z + softening);
        slices.strain[k] += amplitude * z * inverse * inverse * inverse * inverse * inverse;
    }
}

// Take one split step of the Howie-Whelan equations.
PART Waves propagate(Waves w, float deviation, const Grain& grain, const Optics& o, float height) {
    float sine, cosine;
    sincosf(2 * PI * (deviation + grain.deviation) * height, &sine, &cosine);
    float a = w.direct_re, c = w.diffracted_re * cosine - w.diffracted_im * sine;
    float b = w.direct_im, d = w.diffracted_re * sine + w.diffracted_im * cosine;
    float angle = PI * height / (grain.extinction_factor * o.extinction);
    float loss = o.anomalous * angle, gain = 1 + 0.5f * loss * loss;
    sincosf(angle, &sine, &cosine);
    // The diagonal (e) and the off-diagonal (f) of the scattering matrix.
    float er = gain * cosine, ei = -loss * sine, fr = -loss * cosine, fi = gain * sine;
    return {er * a - ei * b + fr * c - fi * d, er * b + ei * a + fr * d + fi * c,
            er * c - ei * d + fr * a - fi * b, er * d + ei * c + fr * b + fi * a};
}

PART float diffracted_intensity(Waves w) {
    return w.diffracted_re * w.diffracted_re + w.diffracted_im * w.diffracted_im;
}

// Return the signal of a column of at most two grains, averaged over the incidences.
PART float transmit(const Slices& slices, const Column& column, const Optics& o) {
    float signal = 0, total_weight = 0;
    for (int ray = 0; ray < (int)o.n_rays; ray++) {
        float incidence = 2 * (ray + 0.5f) / o.n_rays - 1, dark = 0;
        Waves w = {1, 0, 0, 0};
        bool is_lower = false;
        for (int k = 0; k < SLICES; k++) {
            float deviation = slices.strain[k] + incidence * o.convergence;
            float upper = clip(column.upper_fraction * SLICES - k, 0, 1);
            if (upper > 0) w = propagate(w, deviation, column.upper, o, upper * slices.height);
            if (upper == 1) continue;
            if (!is_lower) {  // the lower grain does not scatter the upper one's beam back
                dark = column.upper.dark_fraction * diffracted_intensity(w);
                w.diffracted_re = w.diffracted_im = 0;
                is_lower = true;
            }
            w = propagate(w, deviation, column.lower, o, (1 - upper) * slices.height);
        }
        dark += (is_lower ? column.lower : column.upper).dark_fraction * diffracted_intensity(w);
        float bright = w.direct_re * w.direct_re + w.direct_im * w.direct_im;
        float weight = sqrtf(1 - incidence * incidence);  // a chord of the disc
        signal += weight * (o.bright * bright + o.dark * dark);
        total_weight += weight;
    }
    return signal / total_weight * expf(-2 * PI * o.absorption * column.thickness / o.extinction);
}

PART float sum_squared_strain(const Slices& slices) {
    float sum = 0;
    for (int k = 0; k < SLICES; k++) sum += slices.strain[k] * slices.strain[k];
    return sum * slices.height;
}

KERNEL(render, IN(Optics) optics, IN(Column) columns, IN(Segment) segments, IN(Sphere) spheres,
       IN(Triangle) triangles, OUT(Rendered) out) {
    EACH(i) {
        int scene = i / PIXELS;
        Optics o = optics[scene];
        Column column = columns[i];
        Slices slices = {float(i % SIDE), float(i % PIXELS / SIDE), column.top,
                         fmaxf(column.thickness, 1e-3f) / SLICES, {}};
        Rendered result = {};
        for (int n = 0; n < (int)o.n_spheres && column.thickness >= 1; n++)
            add_sphere(spheres[scene * MAX_SPHERES + n], slices, result);
        for (int n = 0; n < (int)o.n_triangles; n++)
            if (add_fault(triangles[scene * MAX_TRIANGLES + n], slices)) result.in_fault = 1;
        result.without_lines = transmit(slices, column, o);
        float squares_without_lines = sum_squared_strain(slices);

        for (int n = 0; n < (int)o.n_segments; n++)
            add_segment(segments[scene * MAX_SEGMENTS + n], o, slices);
        result.with_lines = transmit(slices, column, o);
        result.squared_strain = fmaxf(sum_squared_strain(slices) - squares_without_lines, 0);
        out[i] = result;
    }
}

PART float distance_to(const Chord& c, float x, float y) {
    float tx = c.x1 - c.x0, ty = c.y1 - c.y0, dx = x - c.x0, dy = y - c.y0;
    float u = clip((dx * tx + dy * ty) / (tx * tx + ty * ty + 1e-6f), 0, 1);
    return sqrtf((dx - u * tx) * (dx - u * tx) + (dy - u * ty) * (dy - u * ty));
}

// Find the distances from the cores, the ridges and the unsure lines, and the nearest core's angle.
KERNEL(measure_distances, IN(Optics) optics, IN(Mark) marks, OUT(Distances) out) {
    EACH(i) {
        int scene = i / PIXELS;
        float x = i % SIDE, y = i % PIXELS / SIDE;
        Distances nearest = {100, 100, 100, 0};
        for (int n = 0; n < (int)optics[scene].n_segments; n++) {
            const Mark& mark = marks[scene * MAX_SEGMENTS + n];
            const Chord& core = mark.core;
            if (mark.verdict == HIDDEN) continue;
            if (fmaxf(fabsf(core.x0 - x), fabsf(core.y0 - y)) > LABEL_RADIUS_PX) continue;
            float to_core = distance_to(core, x, y), to_ridge = distance_to(mark.ridge, x, y);
            if (mark.verdict == UNSURE) {
                nearest.unsure = fminf(nearest.unsure, fminf(to_core, to_ridge));
                continue;
            }
            nearest.ridge = fminf(nearest.ridge, to_ridge);
            if (to_core < nearest.core) {
                nearest.core = to_core;
                nearest.angle = atan2f(core.y1 - core.y0, core.x1 - core.x0);
            }
        }
        out[i] = nearest;
    }
}
