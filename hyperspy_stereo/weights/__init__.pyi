import hyperspy_stereo.neural.weights

load_weights = hyperspy_stereo.neural.weights.load_weights
read_info = hyperspy_stereo.neural.weights.read_info
restore = hyperspy_stereo.neural.weights.restore
save_weights = hyperspy_stereo.neural.weights.save_weights
shipped = hyperspy_stereo.neural.weights.shipped
